import type { Job } from "./jobs/job";
import { type Bucket, s3Xml } from "./s3";
import { children, textOf, type Xml } from "./xml";

/** One object, or everything under a prefix. An object's key can end with a slash too. */
export type Target = { key: string; folder: boolean; deleted?: boolean };
export type Entry = Target & { size: number; modified: number; version: string; latest: boolean; deleted: boolean };
export type Position = { key: string; version?: string };
export type Listing = { entries: Entry[]; next: Position | null };
type ListOptions = { prefix: string; versions?: boolean; folders?: boolean; after?: Position | null; limit?: number };

export const PAGE_ROWS = 100;
export const BATCH_KEYS = 1000;
const REQUESTS_PER_PAGE_MAX = 10;

function entryOf(item: Xml): Entry {
  const folder = item.name === "CommonPrefixes";
  return {
    key: decodeURIComponent(textOf(item, folder ? "Prefix" : "Key")),
    folder,
    size: Number(textOf(item, "Size")),
    modified: Date.parse(textOf(item, "LastModified")) || 0,
    version: textOf(item, "VersionId"),
    latest: textOf(item, "IsLatest") !== "false",
    deleted: item.name === "DeleteMarker",
  };
}

/** One request: folders, then objects by key, newest version first. */
export async function list(bucket: Bucket, options: ListOptions, signal?: AbortSignal): Promise<Listing> {
  const { prefix, versions, folders, after, limit = BATCH_KEYS } = options;
  const start = versions
    ? { versions: "", "key-marker": after?.key, "version-id-marker": after?.version }
    : { marker: after?.key };
  const query = { ...start, prefix, delimiter: folders ? "/" : undefined, "max-keys": limit, "encoding-type": "url" };
  const root = await s3Xml(bucket, { query, signal });
  const objects = root.children.filter(({ name }) => ["Contents", "Version", "DeleteMarker"].includes(name));
  const entries = [...children(root, "CommonPrefixes"), ...objects].map(entryOf);
  if (textOf(root, "IsTruncated") !== "true") return { entries, next: null };
  const key = decodeURIComponent(textOf(root, versions ? "NextKeyMarker" : "NextMarker")) || entries.at(-1)?.key;
  if (!key) throw new Error("S3 returned an incomplete listing. Try again.");
  return { entries, next: { key, version: textOf(root, "NextVersionIdMarker") || undefined } };
}

export function contains(target: Target, key: string): boolean {
  return target.folder ? key.startsWith(target.key) : key === target.key;
}

/** Leaves out the longer keys that S3 lists under a file's name. */
export async function listTarget(
  bucket: Bucket,
  target: Target,
  options: Omit<ListOptions, "prefix" | "folders">,
  signal?: AbortSignal,
): Promise<Listing> {
  const page = await list(bucket, { ...options, prefix: target.key }, signal);
  const entries = page.entries.filter(({ key }) => contains(target, key));
  return { entries, next: entries.length < page.entries.length ? null : page.next };
}

/** Every object or version under a target, with one page in memory. */
export async function* walk(bucket: Bucket, target: Target, versions: boolean, job: Job): AsyncGenerator<Entry> {
  let after: Position | null = null;
  do {
    const page: Listing = await job.repeatAbortable((signal) => listTarget(bucket, target, { versions, after }, signal));
    yield* page.entries;
    after = page.next;
  } while (after);
}

export async function* keysOf(bucket: Bucket, targets: Target[], job: Job): AsyncGenerator<{ key: string; modified?: number }> {
  for (const target of targets) {
    if (!target.folder) yield { key: target.key };
    else yield* walk(bucket, target, false, job);
  }
}

export async function listFolder(
  bucket: Bucket,
  { prefix, after, deleted }: { prefix: string; after: string; deleted: boolean },
  signal?: AbortSignal,
): Promise<Listing> {
  const options = { prefix, folders: true, after: { key: after }, limit: PAGE_ROWS };
  const current = await list(bucket, options, signal);
  if (!deleted) return current;
  const rows: Entry[] = [];
  let next: Position | null = options.after;
  for (let round = 0; next && rows.length < PAGE_ROWS && round < REQUESTS_PER_PAGE_MAX; round++) {
    // A position without a version skips the rest of that key's history.
    const rest: ListOptions = { ...options, versions: true, after: { key: next.key }, limit: PAGE_ROWS - rows.length };
    const page = await list(bucket, rest, signal);
    rows.push(...page.entries.filter(({ latest }) => latest));
    next = page.next;
  }
  // Both listings start at the same key, so `current` has each of these folders that is not deleted.
  const existing = new Set(current.entries.map(({ key }) => key));
  const folders = rows.filter((row) => row.folder).map((row) => ({ ...row, deleted: !existing.has(row.key) }));
  return { entries: [...folders, ...rows.filter((row) => !row.folder)], next };
}
