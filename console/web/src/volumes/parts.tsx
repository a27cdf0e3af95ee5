// What the pages and dialogs of volumes and snapshots share.
import type { ReactNode } from "react";
import { optionOf } from "../api/openstack";
import { Badge, Bytes, type Column, GIB, SelectField, TextField, Time, type Values } from "../ui";
import { useTypes } from "./requests";
import { type Item, stateOf } from "./volume";

export function State({ item }: { item: Item }): ReactNode {
  const [word, tone] = stateOf(item);
  return <Badge tone={tone}>{word}</Badge>;
}

export const STATE_AND_SIZE: Column<Item>[] = [
  { header: "State", width: 34, cell: (item) => <State item={item} /> },
  { header: "Size", width: 28, numeric: true, cell: (item) => <Bytes value={item.size * GIB} /> },
];
export const CREATED: Column<Item> = { header: "Created", width: 44, cell: (item) => <Time value={item.created_at} /> };

export function NameFields({ name, description }: Partial<Pick<Item, "name" | "description">>): ReactNode {
  return (
    <>
      <TextField label="Name" name="name" required maxLength={255} defaultValue={name ?? ""} />
      <TextField label="Description" name="description" placeholder="Optional" maxLength={255} defaultValue={description ?? ""} />
    </>
  );
}

export function namesOf(values: Values): object {
  return { name: values.text("name").trim(), description: values.text("description") };
}

export function SizeField({ min, value = min }: { min: number; value?: number }): ReactNode {
  const hint = "The whole size counts against the quota. A volume can grow, but not shrink.";
  return (
    <TextField label="Size in GiB" name="size" type="number" required min={min} defaultValue={Math.max(min, value)} hint={hint} />
  );
}

/** Shown only if there is a choice. */
export function TypeField(): ReactNode {
  const types = useTypes().filter(({ name }) => name !== "__DEFAULT__");
  return (
    types.length > 0 && (
      <SelectField label="Volume type" name="type" options={[{ value: "", label: "Default" }, ...types.map(optionOf)]} />
    )
  );
}
