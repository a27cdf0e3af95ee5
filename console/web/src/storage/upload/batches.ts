// The uploads of this tab. They live outside React, so they continue on other pages.

import { ApiError, messageOf, refresh } from "../../api";
import { formatNumber } from "../../ui";
import { forEach, hasCode } from "../requests";
import type { Selection } from "./files";
import { setInterruptedAt } from "./remembered";
import { type Destination, Transfer } from "./transfer";

const REDRAW_MS = 400;
const REFRESH_MS = 5000;
const DISCARD_MS_MAX = 60_000;
const SUCCESS_SHOWN_MS = 15_000;
const FINISHED_KEPT_MAX = 4;

/** `url` is the folder's page. */
export type Folder = Destination & { prefix: string; url: string };

let batches: Batch[] = [];
let lastId = 0;
const listeners = new Set<() => void>();

export function allBatches(): Batch[] {
  return batches;
}

export function subscribe(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

function publish(): void {
  batches = [...batches];
  for (const listener of listeners) listener();
}

export function startBatch(to: Folder, selection: Selection): void {
  if (selection.names.length === 0) return;
  const batch = new Batch(to, selection.names);
  const old = batches.filter((other) => other.isFinished).slice(FINISHED_KEPT_MAX);
  batches = [batch, ...batches.filter((other) => !old.includes(other))];
  void batch.start(selection);
}

/** Whether the remaining files would fail in the same way. */
function affectsAll(error: unknown): boolean {
  const isGeneral = error instanceof ApiError && (error.isTemporary || [401, 403, 507].includes(error.status));
  return isGeneral || hasCode(error, "NoSuchBucket", "QuotaExceeded");
}

function explain(error: unknown): string {
  return hasCode(error, "QuotaExceeded")
    ? "The quota of this bucket or its project is full. Old versions count too. Delete objects with their versions, or raise the quota, then try again."
    : messageOf(error);
}

/** The files of one drop. */
export class Batch {
  readonly id = ++lastId;
  readonly title: string;
  transfers: Transfer[] = [];
  activity: "reading" | "sending" | "discarding" | null = null;
  /** What stopped the whole batch. */
  error = "";
  isCancelled = false;
  private readonly cancelled = new AbortController();
  private work = Promise.resolve();
  private refreshedAt = Date.now();

  constructor(
    readonly to: Folder,
    [first = "", ...others]: string[],
  ) {
    this.title = others.length > 0 ? `${first} and ${formatNumber(others.length)} more` : first;
  }

  having(...states: Transfer["state"][]): Transfer[] {
    return this.transfers.filter(({ state }) => states.includes(state));
  }

  /** Why it has failed; empty if it has not. */
  get cause(): string {
    return this.error || (this.having("failed")[0]?.error ?? "");
  }

  /** Whether nothing is left to do or decide. */
  get isFinished(): boolean {
    return !this.activity && this.having("queued", "failed", "conflict").length === 0;
  }

  start(selection: Selection): Promise<void> {
    return this.perform("reading", async () => {
      const sources = await selection.read(this.cancelled.signal);
      this.transfers = sources.map(({ path, file }) => new Transfer(this.to, this.to.prefix + path, file));
      this.activity = "sending";
      await this.send();
    });
  }

  /** Sends the failed files again, or replaces the objects that were in the way. */
  resend(state: "failed" | "conflict"): Promise<void> {
    for (const transfer of this.having(state)) {
      transfer.state = "queued";
      transfer.replace ||= state === "conflict";
    }
    return this.perform("sending", () => this.send());
  }

  skip(...states: Transfer["state"][]): Promise<void> {
    return this.perform("discarding", async () => {
      const skipped = this.having(...states);
      for (const transfer of skipped) {
        transfer.state = transfer.mayBeStored && transfer.state !== "conflict" ? "unconfirmed" : "skipped";
      }
      const begun = skipped.filter(({ hasParts }) => hasParts);
      await forEach(begun, AbortSignal.timeout(DISCARD_MS_MAX), (transfer, signal) => transfer.discard(signal)).catch(() => {
        throw new Error("Some parts could not be deleted. Discard them in the bucket’s Uploads tab.");
      });
    });
  }

  cancel(): Promise<void> {
    this.isCancelled = true;
    this.cancelled.abort();
    return this.skip("queued", "failed", "conflict");
  }

  dismiss(): void {
    batches = batches.filter((other) => other !== this);
    publish();
  }

  /** Runs a task after the one in progress, and shows its progress. */
  private perform(activity: Batch["activity"], task: () => Promise<void>): Promise<void> {
    const warn = (event: Event): void => event.preventDefault();
    this.work = this.work.then(async () => {
      const redraw = setInterval(publish, REDRAW_MS);
      addEventListener("beforeunload", warn);
      this.error = "";
      this.setActivity(activity);
      await task().catch((error: unknown) => {
        if (error !== this.cancelled.signal.reason) this.error = explain(error);
      });
      removeEventListener("beforeunload", warn);
      clearInterval(redraw);
      this.setActivity(null);
      void refresh();
    });
    return this.work;
  }

  private setActivity(activity: Batch["activity"]): void {
    this.activity = activity;
    const { user } = this.to;
    const open = batches.find((batch) => batch.to.user === user && !batch.isFinished);
    setInterruptedAt(user, open ? { url: open.to.url, title: open.title, cause: open.cause } : null);
    const isSuccess = !activity && !this.error && this.having("uploaded", "unchanged").length === this.transfers.length;
    if (isSuccess) setTimeout(() => this.dismiss(), SUCCESS_SHOWN_MS);
    publish();
  }

  private send(): Promise<void> {
    return forEach(this.having("queued"), this.cancelled.signal, async (transfer, signal) => {
      transfer.state = "running";
      try {
        transfer.state = await transfer.run(signal);
      } catch (error) {
        transfer.state = "queued";
        if (signal.aborted || affectsAll(error)) throw error;
        transfer.state = "failed";
        transfer.error = explain(error);
      }
      if (Date.now() - this.refreshedAt < REFRESH_MS) return;
      this.refreshedAt = Date.now();
      void refresh();
    });
  }
}
