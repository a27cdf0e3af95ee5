import { type ReactNode, useState } from "react";
import { Confirm, FieldRow, FormDialog, Notice, SelectField, TextField, type Values } from "../../ui";
import type { Bucket } from "../s3";
import { child, element, textOf, withText, type Xml } from "../xml";
import { changeSetting } from "./document";

type Props = { bucket: Bucket; root: Xml };

export const RETENTION = ["Rule", "DefaultRetention"];
export const ALGORITHM = ["Rule", "ApplyServerSideEncryptionByDefault", "SSEAlgorithm"];
export const KMS_KEY = ["Rule", "ApplyServerSideEncryptionByDefault", "KMSMasterKeyID"];

export function setVersioning(bucket: Bucket, status: string): Promise<void> {
  return changeSetting(bucket, "versioning", (root) => withText(root, ["Status"], status));
}

export function VersioningForm({ bucket, root }: Props): ReactNode {
  return textOf(root, "Status") === "Enabled" ? (
    <Confirm
      title="Suspend versioning"
      submit="Suspend"
      done="Suspended versioning."
      onSubmit={() => setVersioning(bucket, "Suspended")}
    >
      Versions written while versioning was on stay. All other data will be lost when it is overwritten or deleted.
    </Confirm>
  ) : (
    <FormDialog
      title="Enable versioning"
      submit="Enable"
      done="Enabled versioning."
      onSubmit={() => setVersioning(bucket, "Enabled")}
    >
      Overwritten and deleted files can then be restored. Their versions use space until you or a lifecycle rule delete them.
    </FormDialog>
  );
}

const MODES = [
  { value: "", label: "None", effect: "Only versions that a client locks are protected." },
  {
    value: "GOVERNANCE",
    label: "Governance",
    effect: "Protects new versions against mistakes. Members’ keys can bypass it, unless a policy denies that.",
  },
  { value: "COMPLIANCE", label: "Compliance", effect: "Also protects new versions against a stolen key." },
];

export function LockForm({ bucket, root }: Props): ReactNode {
  const retention = child(root, ...RETENTION);
  const unit = child(retention, "Years") ? "Years" : "Days";
  const [mode, setMode] = useState(textOf(retention, "Mode"));
  const isNew = !child(root, "ObjectLockEnabled");
  const isFinal = isNew || mode === "COMPLIANCE";
  const save = async (values: Values): Promise<void> => {
    const period = element("DefaultRetention", [element("Mode", mode), element(values.text("unit"), values.text("period"))]);
    if (isNew) await setVersioning(bucket, "Enabled");
    await changeSetting(bucket, "object-lock", ({ name }) =>
      element(name, [element("ObjectLockEnabled", "Enabled"), mode && element("Rule", [period])]),
    );
  };
  return (
    <Confirm
      title="Object lock"
      submit={isNew ? "Enable" : "Save"}
      danger={isFinal}
      name={bucket.name}
      done="Saved object lock."
      onSubmit={save}
    >
      {isNew && <Notice tone="warn">This also enables versioning. Neither can ever be turned off again.</Notice>}
      <SelectField
        label="Default retention"
        options={MODES.map(({ value, label }) => ({ value, label }))}
        hint={`${MODES.find(({ value }) => value === mode)?.effect} Existing versions do not change.`}
        value={mode}
        onChange={(event) => setMode(event.target.value)}
      />
      {mode && (
        <FieldRow>
          <TextField label="Period" name="period" type="number" min={1} required defaultValue={textOf(retention, unit)} />
          <SelectField label="Unit" name="unit" options={["Days", "Years"]} defaultValue={unit} />
        </FieldRow>
      )}
      {mode === "COMPLIANCE" && (
        <Notice tone="warn">
          Nobody, not even an administrator, can delete a new version or this bucket before the period ends, even if the disks
          fill up.
        </Notice>
      )}
    </Confirm>
  );
}

const ALGORITHMS = [
  { value: "", label: "Off" },
  { value: "AES256", label: "The cluster’s key (SSE-S3)" },
  { value: "aws:kms", label: "A named key (SSE-KMS)" },
];

export function EncryptionForm({ bucket, root }: Props): ReactNode {
  const [algorithm, setAlgorithm] = useState(textOf(root, ...ALGORITHM));
  const save = async (values: Values): Promise<void> => {
    const name = values.text("key").trim();
    if (algorithm === "aws:kms") await bucket.api.get("encryption-key", { name: name || undefined });
    await changeSetting(bucket, "encryption", (newest) =>
      algorithm ? withText(withText(newest, ALGORITHM, algorithm), KMS_KEY, name) : element(newest.name, []),
    );
  };
  return (
    <FormDialog title="Encryption" submit="Save" done="Saved encryption." onSubmit={save}>
      <SelectField
        label="Encrypt new objects with"
        hint="Existing objects do not change."
        options={ALGORITHMS}
        value={algorithm}
        onChange={(event) => setAlgorithm(event.target.value)}
      />
      {algorithm === "aws:kms" && (
        <TextField
          label="Key name"
          name="key"
          placeholder="The cluster’s key"
          defaultValue={textOf(root, ...KMS_KEY)}
          hint="A key that an administrator has created."
        />
      )}
      {algorithm && (
        <Notice tone="warn">
          If the keys are lost, so are the objects. An administrator saves the cluster’s keys with{" "}
          <code className="text-xs">halo admin keys backup</code>.
        </Notice>
      )}
      {!algorithm && textOf(root, "Rule", "BlockedEncryptionTypes", "EncryptionType") === "SSE-C" && (
        <Notice tone="warn">This also allows uploads with a client’s own key (SSE-C), which the bucket now blocks.</Notice>
      )}
    </FormDialog>
  );
}

/** The limits are decimal text, empty for none. */
export type Quota = { Bytes: string; Count: string };

export async function loadQuota({ api, name }: Bucket): Promise<Quota> {
  const { headers } = await api.request("HEAD", "swift", { query: { container: name } });
  return { Bytes: headers.get("X-Container-Meta-Quota-Bytes") ?? "", Count: headers.get("X-Container-Meta-Quota-Count") ?? "" };
}

const UNITS = ["TiB", "GiB", "MiB", "KiB", "bytes"].map((label, at) => ({ label, value: String(1024 ** (4 - at)) }));

export function QuotaForm({ bucket, quota }: { bucket: Bucket; quota: Quota }): ReactNode {
  const unit = UNITS.find(({ value }) => (Number(quota.Bytes) || 2 ** 30) % Number(value) === 0)?.value;
  const save = (values: Values): Promise<unknown> => {
    const size = values.number("size");
    const limits = { Bytes: size && Math.round(size * Number(values.text("unit"))), Count: values.number("count") };
    const headers = Object.entries(limits).map(([name, limit]) => [
      `X-${limit === undefined ? "Remove-" : ""}Container-Meta-Quota-${name}`,
      String(limit ?? 1),
    ]);
    return bucket.api.request("POST", "swift", { query: { container: bucket.name }, headers: Object.fromEntries(headers) });
  };
  const limit = { type: "number", min: 0, placeholder: "No limit" };
  return (
    <FormDialog
      title="Quota"
      description="Uploads beyond a limit are refused. Nothing is deleted."
      submit="Save"
      done="Saved the quota."
      onSubmit={save}
    >
      <FieldRow>
        <TextField
          label="Size"
          name="size"
          step="any"
          defaultValue={quota.Bytes && Number(quota.Bytes) / Number(unit)}
          {...limit}
        />
        <SelectField label="Unit" name="unit" options={UNITS} defaultValue={unit} />
      </FieldRow>
      <TextField label="Objects" name="count" defaultValue={quota.Count} {...limit} />
    </FormDialog>
  );
}
