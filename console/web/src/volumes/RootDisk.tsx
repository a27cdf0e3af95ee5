// The part of the form for a new VM that chooses where its root disk is.
import { type ReactNode, useState } from "react";
import { useSearchParams } from "react-router";
import { byId, nameOf } from "../api/openstack";
import type { Image } from "../images/image";
import { type Option, SelectField, type Values } from "../ui";
import { DeleteWithVm } from "./attachments";
import { SizeField, TypeField } from "./parts";
import { useHasVolumes, useSnapshots, useVolumes } from "./requests";
import { gibFor, type Item, isAvailable } from "./volume";

interface Choice extends Option {
  /** But for the first and the last, the `source_type` of a block device mapping. */
  kind: "host" | "image" | "volume" | "snapshot" | "missing";
  size?: number;
}

interface RootDisk extends Choice {
  choices: Choice[];
  choose: (value: string) => void;
}

export function useRootDisk(): RootDisk {
  const [[search], volumes, snapshots] = [useSearchParams(), useVolumes(), useSnapshots()];
  const [value, choose] = useState(search.get("source") ?? "host");
  const bootable = volumes.data?.filter((volume) => volume.bootable === "true") ?? [];
  const offer = (kind: Choice["kind"], words: string, items: Item[] = []): Choice[] =>
    items.filter(isAvailable).map((item) => ({ kind, value: item.id, size: item.size, label: `${words} ${nameOf(item)}` }));
  const choices: Choice[] = [
    { kind: "host", value: "host", label: "A disk on the host" },
    { kind: "image", value: "image", label: "A new volume" },
    ...offer("volume", "The volume", bootable),
    ...offer(
      "snapshot",
      "A new volume from the snapshot",
      snapshots.data?.filter(({ volume_id }) => byId(bootable, volume_id)),
    ),
  ];
  const chosen = choices.find((choice) => choice.value === value);
  if (chosen) return { ...chosen, choices, choose };
  // Falling back to the host's disk would give the user a VM without their data.
  const label = volumes.isLoading || snapshots.isLoading ? "Loading" : "No longer available: choose another";
  const missing: Choice = { kind: "missing", value, label };
  return { ...missing, choices: [...choices, missing], choose };
}

export function RootDiskFields({ root, image }: { root: RootDisk; image?: Image }): ReactNode {
  if (!useHasVolumes()) return null;
  return (
    <>
      <SelectField
        label="Root disk"
        hint="A disk on the host is faster, but is lost with the host. A volume is stored in the cluster."
        options={root.choices.map(({ value, label }) => ({ value, label }))}
        value={root.value}
        onChange={(event) => root.choose(event.target.value)}
      />
      {root.kind === "image" && <SizeField min={gibFor(image)} value={10} />}
      {root.kind === "image" && <TypeField />}
      {root.kind === "snapshot" && <SizeField min={root.size ?? 1} />}
      {root.kind !== "host" && <DeleteWithVm />}
    </>
  );
}

/** The fields of the request that creates the VM. */
export function bootSource({ kind, value }: Choice, image: Image | undefined, values: Values): object {
  if (kind === "host") return { imageRef: image?.id };
  const mapping = {
    boot_index: 0,
    source_type: kind,
    destination_type: "volume",
    uuid: kind === "image" ? image?.id : value,
    volume_size: values.number("size"),
    volume_type: values.text("type") || undefined,
    delete_on_termination: values.has("delete"),
  };
  return { block_device_mapping_v2: [mapping] };
}
