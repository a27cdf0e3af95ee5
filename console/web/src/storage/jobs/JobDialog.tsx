import { type ReactNode, useEffect, useReducer, useState } from "react";
import { refresh } from "../../api";
import {
  Bar,
  Button,
  Code,
  Dialog,
  formatBytes,
  formatNumber,
  plural,
  TextField,
  toast,
  useDialog,
  useSubmit,
  type Values,
  visible,
} from "../../ui";
import { Job } from "./job";

const REDRAW_MS = 200;
const LEFT = new Error("Stopped before the end, because you left the page.");
const PAST = { Delete: "Deleted", Copy: "Copied", Move: "Moved", Restore: "Restored" };

interface JobDialogProps {
  title: string;
  verb: keyof typeof PAST;
  submit?: string;
  unit?: string;
  /** Why files were skipped. */
  skipped?: string;
  /** The user must type it. */
  name?: string;
  disabled?: boolean;
  work: (job: Job, values: Values) => Promise<void>;
  /** Runs after complete success. */
  onDone?: () => unknown;
  done?: string;
  children: ReactNode;
}

/** Redraws while a job runs, warns before the tab closes, and stops the job when the user leaves its page. */
function useRunning(job: Job | false | undefined): void {
  const [, redraw] = useReducer((count: number) => count + 1, 0);
  useEffect(() => {
    if (!job) return;
    const timer = setInterval(redraw, REDRAW_MS);
    const warn = (event: Event): void => event.preventDefault();
    addEventListener("beforeunload", warn);
    return () => {
      clearInterval(timer);
      removeEventListener("beforeunload", warn);
      job.stop(LEFT);
    };
  }, [job]);
}

function Failures({ job: { failures, failed } }: { job: Job }): ReactNode {
  const lines = failures.map(
    ({ key, version, reason }) => `${visible(key)}${version ? ` (version ${version})` : ""}\n  ${visible(reason)}`,
  );
  if (failed > failures.length) lines.push(`and ${formatNumber(failed - failures.length)} more`);
  return failed > 0 && <Code label="Failures">{lines.join("\n")}</Code>;
}

/** A form whose work takes long. After a failure or a stop, it can be submitted again. */
export function JobDialog({ title, verb, submit = verb, unit = "object", name, children, ...props }: JobDialogProps): ReactNode {
  const show = useDialog();
  const [job, setJob] = useState<Job>();
  const [typed, setTyped] = useState("");
  const summary = ({ done, bytes, skipped }: Job): string =>
    `${PAST[verb]} ${plural(done, unit)}${bytes ? ` (${formatBytes(bytes)})` : ""}.${skipped ? ` Skipped ${formatNumber(skipped)} ${props.skipped}.` : ""}`;
  const { busy, ...form } = useSubmit(async (values) => {
    const started = new Job();
    setJob(started);
    try {
      await props.work(started, values);
      if (started.failed > 0) throw new Error(`${plural(started.failed, unit)} could not be ${PAST[verb].toLowerCase()}.`);
      if (started.signal.reason !== LEFT) await props.onDone?.();
    } catch (error) {
      if (started.signal.reason === LEFT) toast(`${LEFT.message} ${summary(started)}`, "bad");
      throw error;
    } finally {
      await refresh();
    }
    // Someone who misses a toast would take the work for complete.
    show(started.skipped > 0 ? <Dialog title={title} description={summary(started)} /> : null);
    if (started.skipped === 0) toast(props.done ?? summary(started));
  });
  useRunning(busy && job);
  const expected = visible(name ?? "").trim();
  const buttons = (
    <>
      <Button onClick={() => (busy ? job?.stop(new Error("Stopped before the end.")) : show(null))}>
        {busy ? "Stop" : "Cancel"}
      </Button>
      <Button
        type="submit"
        kind={verb === "Delete" ? "danger" : "primary"}
        busy={busy}
        disabled={props.disabled || (!!name && typed.trim() !== expected)}
      >
        {submit}
      </Button>
    </>
  );
  return (
    <Dialog title={title} {...form} locked={busy} buttons={buttons}>
      <fieldset disabled={busy} className="min-w-0 space-y-4">
        {children}
        {name && (
          <TextField
            label="Type the name to confirm"
            hint={<bdi className="select-all whitespace-pre-wrap font-medium text-ink">{expected}</bdi>}
            value={typed}
            onChange={(event) => setTyped(event.target.value)}
          />
        )}
      </fieldset>
      {busy && <Bar label="Progress" max={1} />}
      {job && (busy || job.done + job.skipped > 0) && (
        <p role="status" className="tabular-nums">
          {summary(job)}{" "}
          {busy && (
            <span className="text-muted">
              {job.signal.aborted ? "Stopping…" : job.trouble ? `Retrying: ${job.trouble.message}` : "Keep this page open."}
            </span>
          )}
        </p>
      )}
      {job && <Failures job={job} />}
    </Dialog>
  );
}
