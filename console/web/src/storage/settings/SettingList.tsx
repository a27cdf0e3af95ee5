import { Plus } from "lucide-react";
import type { ReactNode } from "react";
import { useCan } from "../../api";
import {
  Button,
  type Column,
  Confirm,
  type EmptyProps,
  FormDialog,
  Section,
  Table,
  useDialog,
  type Values,
  visible,
} from "../../ui";
import { useBucket } from "../bucket";
import { child, children, element, type Xml } from "../xml";
import { changeSetting, type SettingName, useSetting, withEntry } from "./document";

/** A setting that is a list of rules or tags. */
export interface ListKind {
  setting: SettingName;
  title: string;
  noun: string;
  /** The element between the root and the entries, if any. */
  wrapper?: string;
  blank: Xml;
  empty: EmptyProps;
  columns: Column<Xml>[];
  nameOf: (entry: Xml) => string;
  fields: (entry: Xml) => ReactNode;
  changed: (entry: Xml, values: Values) => Xml;
  /** Entries can only be added and deleted. */
  noEdit?: boolean;
  /** What deleting an entry does to the data. */
  deletion?: string;
  /** For a document that holds more than its entries. */
  withEntry?: typeof withEntry;
}

export function SettingList({ kind, object }: { kind: ListKind; object?: { key: string; versionId?: string } }): ReactNode {
  const { setting, title, noun, wrapper, blank, nameOf } = kind;
  const bucket = { ...useBucket(), ...object };
  const query = useSetting(bucket, setting);
  const canWrite = useCan()(object ? "s3:write_object" : "s3:write_bucket");
  const show = useDialog();
  const listOf = (root: Xml): Xml => (wrapper ? (child(root, wrapper) ?? element(wrapper, [])) : root);
  const rows = query.data && children(listOf(query.data.root), blank.name);
  const save = (before?: Xml, after?: Xml): Promise<void> =>
    changeSetting(bucket, setting, (root) => {
      const list = (kind.withEntry ?? withEntry)(listOf(root), before, after);
      return wrapper ? element(root.name, [list.children.length > 0 && list]) : list;
    });
  const edit = (entry?: Xml): void =>
    show(
      <FormDialog
        title={`${entry ? "Edit" : "Add"} ${noun}`}
        submit="Save"
        done={`Saved the ${noun}.`}
        onSubmit={async (values) => save(entry, kind.changed(entry ?? blank, values))}
      >
        {kind.fields(entry ?? blank)}
      </FormDialog>,
    );
  const remove = (entry: Xml): void =>
    show(
      <Confirm title={`Delete ${noun}`} submit="Delete" done={`Deleted the ${noun}.`} onSubmit={() => save(entry)}>
        The {noun} “{visible(nameOf(entry))}” will be lost. {kind.deletion ?? "Objects do not change."}
      </Confirm>,
    );
  return (
    <Section
      title={title}
      buttons={
        canWrite && (
          <Button icon={Plus} onClick={() => edit()}>
            Add {noun}
          </Button>
        )
      }
    >
      <Table
        label={title}
        {...{ query, rows }}
        columns={kind.columns}
        empty={kind.empty}
        rowKey={(entry) => String(rows?.indexOf(entry))}
        rowName={nameOf}
        actions={(entry) => [
          canWrite && !kind.noEdit && { label: "Edit", onSelect: () => edit(entry) },
          canWrite && { label: "Delete", danger: true, onSelect: () => remove(entry) },
        ]}
      />
    </Section>
  );
}
