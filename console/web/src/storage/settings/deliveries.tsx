import { ArrowLeftRight, Bell } from "lucide-react";
import { Checkbox, FieldGroup, FieldRow, TextField } from "../../ui";
import { child, children, element, textOf, withText, type Xml } from "../xml";
import { withEntry } from "./document";
import { describeFilter } from "./lifecycle-rule";
import { STATUS, texts } from "./lists";
import type { ListKind } from "./SettingList";

const NAME = <TextField label="Name" name="id" required maxLength={255} />;

/** S3 requires a role, which Halo only stores, and distinct priorities. */
function withReplicationRule(root: Xml, before: Xml | undefined, added: Xml | undefined): Xml {
  const priority = 1 + Math.max(0, ...children(root, "Rule").map((rule) => Number(textOf(rule, "Priority"))));
  const changed = withEntry(root, before, added && withText(added, ["Priority"], String(priority)));
  return element(root.name, child(changed, "Rule") ? [!child(root, "Role") && element("Role", ""), ...changed.children] : []);
}

function alsoReplicated(rule: Xml): string {
  const words = [
    textOf(rule, "ExistingObjectReplication", "Status") === "Enabled" && "existing objects",
    textOf(rule, "DeleteMarkerReplication", "Status") !== "Disabled" && "delete markers",
  ];
  return words.filter(Boolean).join(", ");
}

export const REPLICATION: ListKind = {
  setting: "replication",
  title: "Replication rules",
  noun: "replication rule",
  blank: element("Rule", []),
  noEdit: true,
  deletion: "Replicas stay, but versions that still wait for this rule are not sent.",
  empty: {
    icon: ArrowLeftRight,
    title: "No replication rules",
    text: "A rule copies new versions to another site. Both buckets need versioning.",
  },
  columns: [
    { header: "Name", width: 36, cell: (rule) => textOf(rule, "ID") },
    { header: "Destination", cell: (rule) => textOf(rule, "Destination", "Bucket") },
    { header: "Applies to", cell: describeFilter },
    { header: "Includes", priority: 3, cell: alsoReplicated },
    { ...STATUS, priority: 2 },
  ],
  nameOf: (rule) => textOf(rule, "ID"),
  fields: () => (
    <>
      {NAME}
      <TextField
        label="Destination ARN"
        name="arn"
        required
        hint="arn:aws:s3:::REMOTE/BUCKET. Ask an administrator which remotes this project may use."
      />
      <TextField
        label="Prefix"
        name="prefix"
        placeholder="The whole bucket"
        hint="Where rules for one destination overlap, the new one applies."
      />
      <Checkbox label="Replicate existing objects" name="existing" />
      <Checkbox label="Replicate delete markers" name="markers" hint="Deletions of versions are never replicated." />
    </>
  ),
  changed: ({ name }, values) => {
    const status = (isOn: boolean): Xml => element("Status", isOn ? "Enabled" : "Disabled");
    return element(name, [
      element("ID", values.text("id")),
      status(true),
      element("Filter", [element("Prefix", values.text("prefix"))]),
      element("ExistingObjectReplication", [status(values.has("existing"))]),
      element("DeleteMarkerReplication", [status(values.has("markers"))]),
      element("Destination", [element("Bucket", values.text("arn"))]),
    ]);
  },
  withEntry: withReplicationRule,
};

const EVENTS: Record<string, string> = {
  "s3:ObjectCreated:*": "Created",
  "s3:ObjectRemoved:*": "Deleted",
  "s3:ObjectTagging:*": "Tags changed",
  "s3:LifecycleExpiration:*": "Expired by lifecycle",
  "s3:LifecycleTransition": "Moved by lifecycle",
};
const KEY_FILTERS = ["prefix", "suffix"];

function describeKeys(rule: Xml): string {
  const filters = children(child(rule, "Filter", "S3Key"), "FilterRule");
  const ends = KEY_FILTERS.map((name) => filters.find((filter) => textOf(filter, "Name") === name));
  return filters.length > 0 ? ends.map((filter) => textOf(filter, "Value")).join("*") : "All objects";
}

export const NOTIFICATIONS: ListKind = {
  setting: "notification",
  title: "Notification rules",
  noun: "notification rule",
  blank: element("QueueConfiguration", []),
  noEdit: true,
  deletion: "If it is the target’s last rule, the events that still wait are dropped.",
  empty: {
    icon: Bell,
    title: "No notification rules",
    text: "A rule reports changes of objects to a webhook or a message broker.",
  },
  columns: [
    { header: "Name", width: 36, cell: (rule) => textOf(rule, "Id") },
    { header: "Target", cell: (rule) => textOf(rule, "Queue") },
    { header: "Applies to", cell: describeKeys },
    {
      header: "Events",
      cell: (rule) =>
        texts(rule, "Event")
          .map((event) => EVENTS[event] ?? event)
          .join(", "),
    },
  ],
  nameOf: (rule) => textOf(rule, "Id"),
  fields: () => (
    <>
      {NAME}
      <TextField
        label="Target ARN"
        name="arn"
        required
        hint="arn:aws:sqs:::TARGET. Ask an administrator which targets this project may use."
      />
      <FieldGroup label="Events">
        {Object.entries(EVENTS).map(([value, label], at) => (
          <Checkbox key={value} name="event" defaultChecked={at === 0} {...{ label, value }} />
        ))}
      </FieldGroup>
      <FieldRow>
        <TextField label="Prefix" name="prefix" placeholder="Any" />
        <TextField label="Suffix" name="suffix" placeholder="Any" />
      </FieldRow>
    </>
  ),
  changed: (blank, values) => {
    if (!values.has("event")) throw new Error("Choose at least one event.");
    const filters = KEY_FILTERS.filter((name) => values.text(name)).map((name) =>
      element("FilterRule", [element("Name", name), element("Value", values.text(name))]),
    );
    return element(blank.name, [
      element("Id", values.text("id")),
      element("Queue", values.text("arn")),
      ...values.list("event").map((event) => element("Event", event)),
      filters.length > 0 && element("Filter", [element("S3Key", filters)]),
    ]);
  },
};
