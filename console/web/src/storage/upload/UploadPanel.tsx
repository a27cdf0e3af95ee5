import { ChevronDown, ChevronUp, FileCheck, X } from "lucide-react";
import { type ReactNode, useState, useSyncExternalStore } from "react";
import { Link } from "react-router";
import { useData, useSession } from "../../api";
import {
  Badge,
  Bar,
  Button,
  Dialog,
  formatBytes,
  formatNumber,
  Name,
  Notice,
  plural,
  run,
  Table,
  type Tone,
  useDialog,
  visible,
} from "../../ui";
import { checkVersioning } from "../jobs/dialogs";
import { loadSetting } from "../settings/document";
import { textOf } from "../xml";
import { allBatches, type Batch, subscribe } from "./batches";
import { interruptedAt, setInterruptedAt } from "./remembered";
import type { Transfer } from "./transfer";

export function UploadPanel(): ReactNode {
  const user = useSession().user.id;
  const batches = useSyncExternalStore(subscribe, allBatches).filter(({ to }) => to.user === user);
  // A new batch opens the panel again.
  const [collapsedAt, setCollapsedAt] = useState<Batch>();
  const [newest] = batches;
  if (!newest) return <Interrupted user={user} />;
  const isOpen = collapsedAt !== newest;
  const toggle = (
    <>
      {!isOpen && <Status batch={batches.find((batch) => !batch.isFinished) ?? newest} />}
      <Button
        kind="quiet"
        icon={isOpen ? ChevronDown : ChevronUp}
        aria-label={isOpen ? "Collapse" : "Expand"}
        onClick={() => setCollapsedAt(isOpen ? newest : undefined)}
      />
    </>
  );
  return (
    <Panel buttons={toggle}>
      <ul hidden={!isOpen} className="max-h-[50dvh] divide-y overflow-y-auto border-t">
        {batches.map((batch) => (
          <BatchItem key={batch.id} batch={batch} />
        ))}
      </ul>
    </Panel>
  );
}

/** It has its own space at the end of the page, so nothing stays hidden behind it. */
function Panel({ buttons, children }: { buttons: ReactNode; children: ReactNode }): ReactNode {
  return (
    <section
      aria-label="Uploads"
      className="sticky bottom-4 m-4 mt-auto w-104 max-w-[calc(100%-2rem)] self-end rounded-lg border bg-raised shadow-popup"
    >
      <div className="flex h-11 items-center gap-2 pr-2 pl-4">
        <h2 className="flex-1 font-medium">Uploads</h2>
        {buttons}
      </div>
      {children}
    </section>
  );
}

/** A reload takes away the page's access to the files. */
function Interrupted({ user }: { user: string }): ReactNode {
  const [left, setLeft] = useState(() => interruptedAt(user));
  if (!left) return null;
  const { url, title, cause } = left;
  const dismiss = (): void => {
    setInterruptedAt(user, null);
    setLeft(null);
  };
  return (
    <Panel buttons={<Button kind="quiet" icon={X} aria-label="Dismiss" onClick={dismiss} />}>
      <div className="px-4 pb-4">
        <Notice tone="warn" title={cause ? "An upload failed" : "An upload was interrupted"}>
          {visible(cause)} Add {visible(title)} to{" "}
          <Link to={url} className="underline">
            that folder
          </Link>{" "}
          again. Only what is missing will be sent.
        </Notice>
      </div>
    </Panel>
  );
}

function troubleOf(batch: Batch): string | undefined {
  return batch.transfers.find(({ trouble }) => trouble)?.trouble;
}

function statusOf(batch: Batch): [Tone, string] {
  if (batch.isCancelled) return batch.isFinished ? ["neutral", "Cancelled"] : ["busy", "Cancelling"];
  if (troubleOf(batch)) return ["warn", "Retrying"];
  if (batch.activity) return ["busy", batch.activity === "reading" ? "Reading" : "Uploading"];
  if (batch.error || batch.having("failed", "queued").length > 0) return ["bad", "Failed"];
  return batch.isFinished ? ["good", "Done"] : ["warn", "Waiting"];
}

function Status({ batch }: { batch: Batch }): ReactNode {
  const [tone, word] = statusOf(batch);
  return (
    <span role="status">
      <Badge tone={tone}>{word}</Badge>
    </span>
  );
}

function Progress({ batch }: { batch: Batch }): ReactNode {
  const bytes = (transfers: Transfer[]): number => transfers.reduce((sum, { file }) => sum + file.size, 0);
  const counted = (state: Transfer["state"], words: string): string => {
    const { length } = batch.having(state);
    return length > 0 ? `, ${formatNumber(length)} ${words}` : "";
  };
  if (batch.isFinished) {
    const uploaded = batch.having("uploaded");
    const hasFolder = batch.transfers.some(({ key }) => key.includes("/", batch.to.prefix.length));
    return (
      <p className="text-muted text-xs">
        {plural(uploaded.length, "file")} uploaded ({formatBytes(bytes(uploaded))}){counted("unchanged", "already there")}
        {counted("skipped", "skipped")}
        {hasFolder && <span className="block">Browsers can leave out symbolic links and empty folders.</span>}
      </p>
    );
  }
  const stored = batch.having("uploaded", "unchanged");
  const done = batch.having("running").reduce((sum, { doneBytes }) => sum + doneBytes, bytes(stored));
  const total = bytes(batch.transfers);
  return (
    <>
      <Bar label={`Progress of ${visible(batch.title)}`} value={done} max={total} />
      <p className="flex justify-between text-muted text-xs tabular-nums">
        <span>
          {formatNumber(stored.length)} of {plural(batch.transfers.length, "file")}
        </span>
        <span>
          {formatBytes(done)} of {formatBytes(total)}
        </span>
      </p>
    </>
  );
}

function BatchItem({ batch }: { batch: Batch }): ReactNode {
  const trouble = troubleOf(batch);
  const { isFinished } = batch;
  const unconfirmed = batch.having("unconfirmed").map(({ key }) => visible(key));
  return (
    <li className="space-y-2 px-4 pt-1 pb-4">
      <div className="-mr-2 mb-0 flex items-center gap-2">
        <div className="min-w-0 flex-1">
          <Name to={batch.to.url}>{batch.title}</Name>
        </div>
        <Status batch={batch} />
        <Button
          kind="quiet"
          icon={isFinished ? X : undefined}
          aria-label={`${isFinished ? "Dismiss" : "Cancel"} ${visible(batch.title)}`}
          onClick={() => (isFinished ? batch.dismiss() : batch.cancel())}
        >
          {!isFinished && "Cancel"}
        </Button>
      </div>
      <Progress batch={batch} />
      {trouble && <Notice tone="warn">{visible(trouble)}</Notice>}
      {unconfirmed.length > 0 && (
        <Notice tone="warn" title={`${plural(unconfirmed.length, "file")} may have been uploaded`}>
          No response arrived for {unconfirmed.join(", ")}.
        </Notice>
      )}
      {!batch.activity && <Failures batch={batch} />}
      {!batch.activity && !batch.error && <Conflicts batch={batch} />}
    </li>
  );
}

function Failures({ batch }: { batch: Batch }): ReactNode {
  const show = useDialog();
  const failed = batch.having("failed");
  const { cause } = batch;
  if (!cause) return null;
  const { length } = batch.having("failed", "queued");
  const details = (): void =>
    show(
      <Dialog wide title="Failed uploads">
        {[...Map.groupBy(failed, ({ error }) => error)].map(([error, transfers]) => (
          <div key={error} className="space-y-3">
            <p>{visible(error)}</p>
            <Files transfers={transfers} />
          </div>
        ))}
      </Dialog>,
    );
  return (
    <Notice tone="bad" title={length > 0 && `${plural(length, "file was", "files were")} not uploaded`}>
      {visible(cause)}
      <div className="mt-2 flex gap-2 empty:hidden">
        {length > 0 && <Button onClick={() => batch.resend("failed")}>Try again</Button>}
        {failed.length > 0 && <Button onClick={details}>Show files</Button>}
      </div>
    </Notice>
  );
}

function Conflicts({ batch }: { batch: Batch }): ReactNode {
  const show = useDialog();
  const conflicts = batch.having("conflict");
  const { bucket } = batch.to;
  const versioning = useData(["storage", bucket.name, "replacing"], () => loadSetting(bucket, "versioning"), {
    api: bucket.api,
    enabled: conflicts.length > 0,
    gcTime: 0,
  });
  if (conflicts.length === 0) return null;
  const status = versioning.data && textOf(versioning.data.root, "Status");
  const replace = async (): Promise<void> => {
    await checkVersioning(bucket, status);
    void batch.resend("conflict");
  };
  const files = (
    <Dialog title="Names in use">
      <Files transfers={conflicts} />
    </Dialog>
  );
  return (
    <Notice tone="warn" title={`${plural(conflicts.length, "name is", "names are")} already in use`}>
      {status === "Enabled"
        ? "What you replace stays as an old version."
        : !versioning.isPending && "What you replace will be lost."}
      <div className="mt-2 flex flex-wrap gap-2">
        <Button onClick={() => batch.skip("conflict")}>Keep existing</Button>
        <Button disabled={versioning.isPending} onClick={() => run(replace)}>
          Replace
        </Button>
        <Button onClick={() => show(files)}>Show names</Button>
      </div>
    </Notice>
  );
}

function Files({ transfers }: { transfers: Transfer[] }): ReactNode {
  return (
    <Table
      label="Files"
      rows={transfers}
      rowKey={({ key }) => key}
      columns={[{ header: "Name", cell: ({ key }) => <Name>{key}</Name> }]}
      empty={{ icon: FileCheck, title: "No files" }}
    />
  );
}
