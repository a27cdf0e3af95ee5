// S3 lists only by name and prefix. So a search, or another order, reads the whole folder and keeps the first results.

import { type ReactNode, useState } from "react";
import { useData } from "../../api";
import { Button, formatNumber, type Loadable, plural } from "../../ui";
import { type Order, type SortValue, sorted } from "../../ui/order";
import { type Entry, type Listing, list, type Position } from "../listing";
import type { Bucket } from "../s3";

const KEPT_MAX = 1000;

/** With `find`, subfolders are read too. */
type Scan = { prefix: string; find: string; order: Order };
type Progress = { entries: Entry[]; read: number; found: number; isComplete: boolean };

function sortValue({ key, folder, size, modified }: Entry, header: string): SortValue {
  if (header !== "Size" && header !== "Modified") return key;
  return folder ? undefined : { Size: size, Modified: modified }[header];
}

async function* scan(bucket: Bucket, { prefix, find, order }: Scan, signal: AbortSignal): AsyncGenerator<Progress> {
  let now: Progress = { entries: [], read: 0, found: 0, isComplete: false };
  let after: Position | null = null;
  while (!now.isComplete) {
    yield now;
    const page: Listing = await list(bucket, { prefix, after, folders: !find }, signal);
    const matches = page.entries.filter(({ key }) => key.slice(prefix.length).toLowerCase().includes(find.toLowerCase()));
    const entries = sorted([...now.entries, ...matches], (entry) => sortValue(entry, order.header), order.sign).slice(
      0,
      KEPT_MAX,
    );
    now = { entries, read: now.read + page.entries.length, found: now.found + matches.length, isComplete: !page.next };
    after = page.next;
  }
  yield now;
}

export function useScan(bucket: Bucket, wanted: Scan | false): Loadable<Progress> & { status: ReactNode } {
  const [running, setRunning] = useState<Progress & { stop: () => void }>();
  const query = useData(
    ["storage", bucket.name, "scan", wanted],
    async ({ signal }) => {
      const stopped = new AbortController();
      const stop = (): void => stopped.abort();
      signal?.addEventListener("abort", stop);
      let last: Progress | undefined;
      try {
        for await (last of wanted ? scan(bucket, wanted, stopped.signal) : []) setRunning({ ...last, stop });
      } catch (error) {
        if (!stopped.signal.aborted) throw error;
      }
      return last;
    },
    { enabled: !!wanted, gcTime: 0, refetchOnWindowFocus: false },
  );
  const now = query.isFetching ? running : query.data;
  const status = wanted && now && (
    <div className="flex min-h-9 items-center gap-4 text-muted">
      <p role="status">
        {now.isComplete ? "Read all" : query.isFetching ? "Reading:" : "Stopped after"} {plural(now.read, "name")}.
        {wanted.find && ` Found ${formatNumber(now.found)}.`}
        {now.found > KEPT_MAX && ` The first ${formatNumber(KEPT_MAX)} are shown.`}
      </p>
      {query.isFetching && <Button onClick={running?.stop}>Stop</Button>}
    </div>
  );
  return { data: query.isFetching && !now?.found ? undefined : now, error: query.error, refetch: query.refetch, status };
}
