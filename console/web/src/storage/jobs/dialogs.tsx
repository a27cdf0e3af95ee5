import { type ReactNode, useState } from "react";
import { useNavigate } from "react-router";
import { useProject } from "../../api";
import {
  Checkbox,
  FieldGroup,
  formatBytes,
  Loaded,
  Notice,
  plural,
  SelectField,
  TextField,
  Time,
  type Values,
  visible,
} from "../../ui";
import { useBuckets, useVersioning } from "../bucket";
import type { Entry, Target } from "../listing";
import { asFolder, baseName, folderOf, isS3Name } from "../names";
import { type Bucket, s3 } from "../s3";
import { edited, loadSetting, useSetting } from "../settings/document";
import { textOf } from "../xml";
import { copyObjects } from "./copy";
import { deleteAllVersions, deleteObjects, restoreDeleted } from "./delete";
import { JobDialog } from "./JobDialog";
import type { Job } from "./job";

type Props = { bucket: Bucket; targets: Target[]; onDone?: () => unknown };

function only(targets: Target[]): Target | undefined {
  return targets.length === 1 ? targets[0] : undefined;
}

function nameOf({ bucket, targets }: Props): string {
  const target = only(targets);
  return target ? baseName(target.key) || bucket.name : plural(targets.length, "item");
}

function describe(targets: Target[]): string {
  const target = only(targets);
  if (target?.key === "") return "Everything in this bucket";
  if (target) return target.folder ? `The folder “${visible(target.key)}” and everything in it` : `“${visible(target.key)}”`;
  const folders = targets.filter(({ folder }) => folder).length;
  const files = targets.length - folders;
  return [files && plural(files, "file"), folders && `${plural(folders, "folder")} with all contents`]
    .filter(Boolean)
    .join(" and ");
}

/** Refuses to go on if the form promised that old versions stay, and that is no longer true. */
export async function checkVersioning(bucket: Bucket, shown: string | undefined): Promise<void> {
  if (shown === "Enabled" && textOf((await loadSetting(bucket, "versioning")).root, "Status") !== shown) {
    throw new Error("Versioning was suspended while this form was open. Nothing has changed: read the form again.");
  }
}

/** With `forever`, the targets are already deleted, and their versions are to go. */
export function DeleteObjects(props: Props & { forever?: boolean }): ReactNode {
  const { bucket, targets, onDone } = props;
  const setting = useSetting(bucket, "versioning");
  const versioning = useVersioning(bucket);
  const [forever, setForever] = useState(props.forever ?? false);
  const isAll = only(targets)?.key === "";
  const isFinal = forever || versioning !== "Enabled";
  const work = async (job: Job): Promise<void> => {
    await checkVersioning(bucket, versioning);
    await (forever ? deleteAllVersions : deleteObjects)(bucket, targets, job);
  };
  const loss = forever
    ? "All versions will be lost. This cannot be undone."
    : versioning
      ? "Versioning is suspended. Whatever was written while it was off or suspended will be lost. This cannot be undone."
      : "This bucket keeps no versions, so the data will be lost. This cannot be undone.";
  return (
    <JobDialog
      title={`${isAll ? "Empty" : "Delete"} ${nameOf(props)}`}
      name={isAll ? bucket.name : undefined}
      verb="Delete"
      skipped="written or restored meanwhile"
      unit={forever ? "version" : "object"}
      disabled={!setting.data}
      {...{ work, onDone }}
    >
      <p>{describe(targets)} will be deleted.</p>
      <Loaded query={setting} height="h-16">
        {() => (
          <Notice tone={isFinal ? "warn" : "neutral"}>
            {isFinal ? loss : "You can restore deleted files with “Show deleted”, until a lifecycle rule removes their versions."}
          </Notice>
        )}
      </Loaded>
      {versioning && !props.forever && (
        <Checkbox label="Also delete all versions" checked={forever} onChange={(event) => setForever(event.target.checked)} />
      )}
    </JobDialog>
  );
}

export function DeleteBucket({ bucket }: { bucket: Bucket }): ReactNode {
  const summary = useBuckets().data?.find(({ name }) => name === bucket.name);
  const navigate = useNavigate();
  const { url } = useProject();
  const work = async (job: Job): Promise<void> => {
    await deleteAllVersions(bucket, [{ key: "", folder: true }], job);
    if (job.failed === 0) await s3(bucket, { method: "DELETE" });
  };
  return (
    <JobDialog
      title="Delete bucket"
      verb="Delete"
      skipped="written or restored meanwhile"
      submit="Delete bucket"
      unit="version"
      name={bucket.name}
      work={work}
      done={`Deleted ${bucket.name}.`}
      onDone={() => navigate(`${url}/buckets`)}
    >
      <Notice tone="warn">
        The bucket, its {summary ? `${plural(summary.objects, "object")} (${formatBytes(summary.bytes)})` : "objects"}, all old
        versions and its settings will be lost. This cannot be undone.
      </Notice>
      <p className="text-muted">Files under object lock cannot be deleted. If there are any, they and the bucket stay.</p>
    </JobDialog>
  );
}

export function RestoreDeleted(props: Props): ReactNode {
  const { bucket, targets, onDone } = props;
  const [isRecent, setRecent] = useState(false);
  const work = (job: Job, values: Values): Promise<void> =>
    restoreDeleted(bucket, targets, isRecent ? Date.parse(values.text("since")) : 0, job);
  return (
    <JobDialog title={`Restore ${nameOf(props)}`} verb="Restore" skipped="deleted before that time" {...{ work, onDone }}>
      <p>Each deleted file comes back in its newest version. Existing files do not change.</p>
      {targets.some(({ folder }) => folder) && (
        <FieldGroup label="Files to restore">
          <Checkbox
            type="radio"
            name="which"
            label="All deleted files"
            hint="Files that were deleted earlier than the folder come back too."
            checked={!isRecent}
            onChange={() => setRecent(false)}
          />
          <Checkbox
            type="radio"
            name="which"
            label="Only recently deleted files"
            checked={isRecent}
            onChange={() => setRecent(true)}
          />
        </FieldGroup>
      )}
      {isRecent && (
        <TextField
          label="Deleted since"
          hint="In your time zone."
          name="since"
          type="datetime-local"
          max="9999-12-31T23:59"
          required
        />
      )}
    </JobDialog>
  );
}

export function RestoreVersion({ bucket, entry }: { bucket: Bucket; entry: Entry }): ReactNode {
  const versioning = useVersioning(bucket);
  const work = async (job: Job): Promise<void> => {
    await checkVersioning(bucket, versioning);
    await copyObjects(
      { source: bucket, destination: bucket, targets: [entry], version: entry.version, from: "", to: "", replace: true },
      job,
    );
  };
  return (
    <JobDialog title="Restore version" verb="Restore" unit="version" work={work}>
      <p>
        A copy of the version from <Time value={entry.modified} /> becomes the current version.
        {versioning === "Enabled" && " All other versions stay."}
      </p>
      {versioning !== "Enabled" && (
        <Notice tone="warn">
          Versioning is suspended, so the version named “null” will be lost. Enable versioning to keep it.
        </Notice>
      )}
    </JobDialog>
  );
}

export function CopyObjects(props: Props & { prefix: string; version?: string; move?: boolean }): ReactNode {
  const { bucket, targets, prefix, version, move, onDone } = props;
  const verb = move ? "Move" : "Copy";
  const names = useBuckets()
    .data?.map(({ name }) => name)
    .filter(isS3Name);
  const [name, setName] = useState(bucket.name);
  const [replace, setReplace] = useState(false);
  const destination = { api: bucket.api, name };
  const versioning = useVersioning(destination);
  const target = only(targets);
  const isFile = target?.folder === false;
  const from = target?.key ?? prefix;
  const work = async (job: Job, values: Values): Promise<void> => {
    const path = edited(from, values.text("path"));
    if (path.startsWith("/") && !from.startsWith("/")) throw new Error("Enter the path without a slash at its start.");
    const to = isFile ? (path === asFolder(path) ? path + from.slice(folderOf(from).length) : path) : asFolder(path);
    if (replace) await checkVersioning(destination, versioning);
    await copyObjects({ source: bucket, targets, version, destination, from, to, replace, move }, job);
  };
  const hint = isFile
    ? "The new full name, or a folder that ends with a slash."
    : `The folder that receives ${target ? "this folder’s contents" : "the selected items"}. Leave it empty for the top of the bucket.`;
  return (
    <JobDialog title={`${verb} ${nameOf(props)}`} verb={verb} skipped="that already existed" {...{ work, onDone }}>
      <SelectField label="To bucket" options={names ?? [name]} value={name} onChange={(event) => setName(event.target.value)} />
      <TextField label="To path" name="path" defaultValue={from} hint={hint} />
      {move ? (
        <p className="text-muted">
          Each file is copied, and deleted only then. One whose new name exists stays where it is. Old versions, locks, ACLs and
          share links stay with the old name.
        </p>
      ) : (
        <Checkbox
          label="Replace existing files"
          hint="Otherwise they are skipped."
          checked={replace}
          onChange={(event) => setReplace(event.target.checked)}
        />
      )}
      {replace && versioning !== "Enabled" && (
        <Notice tone="warn">Without versioning in {name}, the replaced files will be lost.</Notice>
      )}
    </JobDialog>
  );
}
