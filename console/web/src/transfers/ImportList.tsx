import { CircleCheck, Download } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useApi, useCan, useData } from "../api";
import type { Import, ImportProblems, Imports } from "../api/admin.generated";
import { Advice } from "../cluster/Health";
import {
  Badge,
  Checkbox,
  Confirm,
  Dialog,
  FormDialog,
  formatBytes,
  formatNumber,
  type MenuItems,
  Notice,
  plural,
  run,
  Section,
  Table,
  Time,
  useDialog,
  visible,
} from "../ui";
import { Summary, usePolled } from "./parts";

const CHANGES = ["copied", "updated", "removed", "postponed"] as const;

function verifies({ pass }: Import): boolean {
  return pass === "verify" || pass === "verify_data";
}

/** The server's condition for finishing without force. */
function foundEqual({ state, progress }: Import): boolean {
  return state === "idle" && progress.problems === 0 && CHANGES.every((count) => progress[count] === 0);
}

function stateOf(job: Import): ReactNode {
  if (job.state === "paused") return <Badge tone={job.error ? "bad" : "warn"}>Paused</Badge>;
  if (job.state === "running")
    return job.error ? <Badge tone="warn">Retrying</Badge> : <Badge tone="busy">{verifies(job) ? "Verifying" : "Copying"}</Badge>;
  if (job.progress.problems > 0) return <Badge tone="bad">Problems</Badge>;
  if (!verifies(job)) return <Badge tone="good">Copied</Badge>;
  return foundEqual(job) ? <Badge tone="good">Verified</Badge> : <Badge tone="warn">Differs</Badge>;
}

function summaryOf({ bucket, remote, source, progress, bytes_per_s, notes, error }: Import): ReactNode {
  const figures = [
    `${plural(progress.versions, "version")} checked`,
    ...CHANGES.filter((count) => progress[count] > 0).map((count) => `${formatNumber(progress[count])} ${count}`),
    `${formatBytes(progress.bytes)} read${bytes_per_s ? ` at up to ${formatBytes(bytes_per_s)}/s` : ""}`,
  ];
  return <Summary name={`${bucket} from ${remote}/${source}`} notes={[figures.join(", "), ...notes]} errors={[error]} />;
}

function Problems({ bucket }: { bucket: string }): ReactNode {
  const [starts, setStarts] = useState<string[]>([]);
  const after = starts.at(-1);
  const query = useData(["transfers", "problems", bucket, after], (api) =>
    api.send<ImportProblems>("POST", "admin/v1/imports/problems", { bucket, after }),
  );
  const next = query.data?.next;
  return (
    <Dialog wide title={`Problems of ${bucket}`} description="What the latest pass could not import, or found different.">
      <Table
        label="Problems"
        query={query}
        rows={query.data?.problems}
        rowKey={({ key, version }) => `${version} ${key}`}
        columns={[
          {
            header: "Version or setting",
            cell: ({ key, version, reason }) => (
              <Summary name={key ? `${key} (version ${version})` : `Setting: ${version}`} notes={[reason]} />
            ),
          },
        ]}
        empty={{ icon: CircleCheck, title: "No more problems" }}
        pager={{
          previous: !!after && (() => setStarts(starts.slice(0, -1))),
          next: !!next && (() => setStarts([...starts, next])),
        }}
      />
    </Dialog>
  );
}

function useActions(): (job: Import) => MenuItems {
  const [api, show] = [useApi(), useDialog()];
  return (job) => {
    const { bucket, project, remote, source, state, pass } = job;
    const send = (action: string, json?: object): Promise<unknown> =>
      api.send("POST", `admin/v1/imports/${action}`, { bucket, ...json });
    const start = (details: boolean): Promise<unknown> => send("start", { project, remote, source, details });
    const resumesCopy = state === "paused" && !verifies(job);
    const force = !foundEqual(job);
    const copy = (
      <Confirm
        title={`Import changes into ${bucket}`}
        submit={resumesCopy ? "Resume" : "Start pass"}
        onSubmit={(values) => start(resumesCopy ? pass === "copy_details" : values.has("details"))}
      >
        <p>
          The pass brings what has changed in {visible(`${remote}/${source}`)}. Imported versions that the source no longer has
          are deleted here.
        </p>
        {!resumesCopy && (
          <Checkbox
            label="Read all tags, metadata and locks again"
            name="details"
            hint="Only MinIO’s listings show their changes."
          />
        )}
      </Confirm>
    );
    const verify = (
      <FormDialog
        title={`Verify ${bucket}`}
        description="Compares both sides, and changes neither."
        submit="Verify"
        onSubmit={(values) => send("verify", { data: values.has("data") })}
      >
        <Checkbox label="Also compare the data byte by byte" name="data" hint="This reads every version on both sides." />
      </FormDialog>
    );
    const finish = (
      <Confirm
        title={`Finish the import of ${bucket}`}
        submit={force ? "Finish anyway" : "Finish"}
        name={force ? bucket : undefined}
        done="Finished the import."
        onSubmit={() => send("finish", { force })}
      >
        <p>No further pass is possible, and the bucket’s lifecycle rules begin to apply. This cannot be undone.</p>
        {force && (
          <Notice tone="warn">The latest pass did not find both sides equal, so versions may be missing. Verify first.</Notice>
        )}
      </Confirm>
    );
    const problems = job.progress.problems > 0 && { label: "Show problems", onSelect: () => show(<Problems bucket={bucket} />) };
    if (state === "running") return [problems, { label: "Pause", onSelect: () => run(() => send("pause")) }];
    return [
      problems,
      state === "paused" &&
        verifies(job) && { label: "Resume", onSelect: () => run(() => send("verify", { data: pass === "verify_data" })) },
      { label: resumesCopy ? "Resume" : "Start another pass", onSelect: () => show(copy) },
      { label: "Verify", onSelect: () => show(verify) },
      { label: "Finish", danger: true, onSelect: () => show(finish) },
    ];
  };
}

export function ImportList(): ReactNode {
  const [can, actions] = [useCan(), useActions()];
  const query = usePolled<Imports>("imports");
  return (
    <Section title="Imports">
      <Table
        label="Imports"
        query={query}
        rows={query.data?.imports}
        rowKey={({ bucket }) => bucket}
        columns={[
          { header: "Bucket", cell: summaryOf },
          { header: "State", width: 28, cell: stateOf },
          { header: "Pass started", width: 44, cell: ({ started_ms }) => <Time value={started_ms} /> },
          { header: "Problems", numeric: true, width: 28, cell: ({ progress }) => formatNumber(progress.problems) },
        ]}
        actions={can("cluster:write") ? actions : undefined}
        empty={{
          icon: Download,
          title: "No unfinished imports",
          text: <Advice>Add a remote, then run `halo admin import start REMOTE`.</Advice>,
        }}
      />
    </Section>
  );
}
