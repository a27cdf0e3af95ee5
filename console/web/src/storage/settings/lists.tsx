import { Globe, Hourglass, Tag } from "lucide-react";
import type { ReactNode } from "react";
import { Badge, Checkbox, type Column, FieldGroup, FieldRow, Notice, SelectField, TextArea, TextField, visible } from "../../ui";
import { children, element, replaced, textOf, withText, type Xml } from "../xml";
import { edited } from "./document";
import { changedRule, describeActions, describeFilter, fieldPaths } from "./lifecycle-rule";
import type { ListKind } from "./SettingList";

function lifecycleFields(rule: Xml): ReactNode {
  const paths = fieldPaths(rule);
  const field = (name: string): { name: string; defaultValue: string } => ({
    name,
    defaultValue: textOf(rule, ...(paths[name] ?? [])),
  });
  const days = { type: "number", min: 1, placeholder: "Never" };
  const rest = changedRule(rule, () => "");
  const hasDate = !!textOf(rule, "Expiration", "Date");
  const filter = describeFilter(rest);
  const kept = `${filter === "All objects" ? "" : `Only ${filter}. `}${describeActions(rest)}`;
  return (
    <>
      <Notice tone="warn">
        The rule also applies to existing objects and begins to delete within a minute. Deleted versions, and objects deleted
        without versioning, cannot be restored.
      </Notice>
      <FieldRow>
        <TextField label="Name" required maxLength={255} {...field("id")} />
        <SelectField label="Status" options={["Enabled", "Disabled"]} {...field("status")} />
      </FieldRow>
      <TextField
        label="Prefix"
        placeholder="The whole bucket"
        hint="End a folder with a slash: “logs” also matches “logs-2/”."
        {...field("prefix")}
      />
      <FieldRow>
        {!hasDate && <TextField label="Delete objects after (days)" {...days} {...field("current")} />}
        <TextField label="Abort uploads after (days)" {...days} {...field("uploads")} />
      </FieldRow>
      <FieldRow>
        <TextField label="Delete old versions after (days)" {...days} {...field("old")} />
        <TextField
          label="Except the newest (versions)"
          type="number"
          min={1}
          max={100}
          placeholder="No exception"
          {...field("keep")}
        />
      </FieldRow>
      {!hasDate && (
        <Checkbox
          label="Remove delete markers that have no versions left"
          name="markers"
          value="true"
          defaultChecked={field("markers").defaultValue === "true"}
        />
      )}
      {kept && <Notice title="These parts of the rule stay as they are">{visible(kept)}</Notice>}
    </>
  );
}

export const STATUS: Column<Xml> = {
  header: "Status",
  width: 28,
  cell: (rule) => <Badge tone={textOf(rule, "Status") === "Enabled" ? "good" : "neutral"}>{textOf(rule, "Status")}</Badge>,
};

export const LIFECYCLE: ListKind = {
  setting: "lifecycle",
  title: "Lifecycle rules",
  noun: "lifecycle rule",
  blank: element("Rule", [element("Status", "Enabled")]),
  empty: { icon: Hourglass, title: "No lifecycle rules", text: "A rule deletes old objects, versions or unfinished uploads." },
  columns: [
    { header: "Name", width: 36, cell: (rule) => textOf(rule, "ID") },
    { header: "Applies to", width: 44, priority: 2, cell: describeFilter },
    { header: "Effect", priority: 1, cell: describeActions },
    STATUS,
  ],
  nameOf: (rule) => textOf(rule, "ID"),
  fields: lifecycleFields,
  changed: (rule, values) => changedRule(rule, (name) => values.text(name)),
};

export function texts(rule: Xml, name: string): string[] {
  return children(rule, name).map(({ text }) => text);
}

function origins(rule: Xml): string {
  return texts(rule, "AllowedOrigin").join(", ");
}

function corsFields(rule: Xml): ReactNode {
  const lines = (name: string): object => ({ name, rows: 2, defaultValue: texts(rule, name).join("\n") });
  return (
    <>
      <TextArea
        label="Origins"
        required
        hint="One per line, such as https://app.example.org, or * for all."
        {...lines("AllowedOrigin")}
      />
      <FieldGroup label="Methods">
        <div className="flex flex-wrap gap-x-5 gap-y-2">
          {["GET", "HEAD", "PUT", "POST", "DELETE"].map((method) => (
            <Checkbox
              key={method}
              label={method}
              name="AllowedMethod"
              value={method}
              defaultChecked={texts(rule, "AllowedMethod").includes(method)}
            />
          ))}
        </div>
      </FieldGroup>
      <FieldRow>
        <TextArea label="Allowed request headers" {...lines("AllowedHeader")} />
        <TextArea label="Exposed response headers" {...lines("ExposeHeader")} />
      </FieldRow>
      <TextField
        label="Cache preflight for (seconds)"
        name="age"
        type="number"
        min={0}
        defaultValue={textOf(rule, "MaxAgeSeconds")}
      />
    </>
  );
}

export const CORS: ListKind = {
  setting: "cors",
  title: "CORS rules",
  noun: "CORS rule",
  blank: element("CORSRule", [element("AllowedMethod", "GET")]),
  empty: {
    icon: Globe,
    title: "No CORS rules",
    text: "A rule lets your own web application send signed requests to this bucket.",
  },
  columns: [
    { header: "Origins", cell: origins },
    { header: "Methods", cell: (rule) => texts(rule, "AllowedMethod").join(", ") },
    { header: "Request headers", cell: (rule) => texts(rule, "AllowedHeader").join(", ") },
  ],
  nameOf: origins,
  fields: corsFields,
  changed: (rule, values) => {
    if (!values.has("AllowedMethod")) throw new Error("Choose at least one method.");
    let changed = withText(rule, ["MaxAgeSeconds"], values.text("age"));
    for (const name of ["AllowedOrigin", "AllowedMethod", "AllowedHeader", "ExposeHeader"]) {
      const words =
        values
          .list(name)
          .join()
          .match(/[^\s,]+/g) ?? [];
      changed = replaced(
        changed,
        name,
        words.map((word) => element(name, word)),
      );
    }
    return changed;
  },
};

const TAG_PARTS = ["Key", "Value"];

export const TAGS: ListKind = {
  setting: "tagging",
  title: "Tags",
  noun: "tag",
  wrapper: "TagSet",
  blank: element("Tag", []),
  empty: { icon: Tag, title: "No tags", text: "Tags record, for example, who owns a bucket." },
  columns: TAG_PARTS.map((header) => ({ header, cell: (tag) => textOf(tag, header) })),
  nameOf: (tag) => textOf(tag, "Key"),
  fields: (tag) =>
    TAG_PARTS.map((name) => (
      <TextField key={name} label={name} name={name} required={name === "Key"} defaultValue={textOf(tag, name)} />
    )),
  changed: (tag, values) =>
    element(
      "Tag",
      TAG_PARTS.map((name) => element(name, edited(textOf(tag, name), values.text(name)))),
    ),
};
