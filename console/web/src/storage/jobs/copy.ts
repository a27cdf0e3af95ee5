import { ApiError, messageOf } from "../../api";
import { contains, keysOf, type Target } from "../listing";
import { type Bucket, headObject, PARTS_MAX, s3, s3Xml, storedHeader } from "../s3";
import { loadSetting } from "../settings/document";
import { child, children, element, textOf, toXml, type Xml } from "../xml";
import { type Job, sendOnce } from "./job";

type Place = { bucket: Bucket; key: string; version?: string };
type HeaderMap = Record<string, string>;

export interface Copy {
  source: Bucket;
  targets: Target[];
  /** For a single file. */
  version?: string;
  destination: Bucket;
  /** In each key, the prefix `from` becomes `to`. */
  from: string;
  to: string;
  replace: boolean;
  /** Deletes each source after its copy. */
  move?: boolean;
}

const SINGLE_BYTES_MAX = 5 * 2 ** 30;
const PART_BYTES_MIN = 256 * 2 ** 20;
const COPY_MS_MAX = 30 * 60_000;
/** A browser has six connections, which uploads and pages need too. */
const PARALLEL_COPIES = 3;
const STORED = "content-type content-disposition content-encoding content-language cache-control expires x-robots-tag".split(" ");

export function partRanges(size: number): [first: number, last: number][] {
  const step = Math.max(PART_BYTES_MIN, Math.ceil(size / PARTS_MAX));
  return Array.from({ length: Math.ceil(size / step) }, (_, at) => [at * step, Math.min(size, (at + 1) * step) - 1]);
}

function startingWith(head: Headers, prefix: string): HeaderMap {
  return Object.fromEntries([...head].filter(([name]) => name.startsWith(prefix)));
}

/** What CopyObject takes from its source by itself, and a multipart copy does not. */
async function attributesOf({ bucket, key, version }: Place, head: Headers): Promise<HeaderMap> {
  const headers = startingWith(head, "x-amz-meta-");
  for (const name of STORED) {
    const value = storedHeader(head, name);
    // The console drops Cache-Control, which browsers also set by themselves.
    if (value) headers[name === "cache-control" ? `x-halo-stored-${name}` : name] = value;
  }
  const tags = children(child(await s3Xml(bucket, { key, query: { tagging: "", versionId: version } }), "TagSet"), "Tag");
  const pairs = tags.map((tag) => [textOf(tag, "Key"), textOf(tag, "Value")].map(encodeURIComponent).join("="));
  return pairs.length > 0 ? { ...headers, "x-amz-tagging": pairs.join("&") } : headers;
}

type Steps = Record<"create" | "part" | "complete", HeaderMap>;

async function copyInParts({ bucket, key }: Place, size: number, steps: Steps, job: Job): Promise<void> {
  const created = await sendOnce((signal) =>
    s3Xml(bucket, { method: "POST", key, query: { uploads: "" }, headers: steps.create, signal }),
  );
  const uploadId = textOf(created, "UploadId");
  try {
    const parts: Xml[] = [];
    for (const [first, last] of partRanges(size)) {
      const partNumber = parts.length + 1;
      const headers = { ...steps.part, "x-amz-copy-source-range": `bytes=${first}-${last}` };
      const request = { method: "PUT", key, query: { uploadId, partNumber }, headers };
      const part = await job.repeatAbortable((signal) => s3Xml(bucket, { ...request, signal }), COPY_MS_MAX);
      parts.push(element("Part", [element("PartNumber", partNumber), child(part, "ETag")]));
      job.bytes += last + 1 - first;
    }
    const body = toXml(element("CompleteMultipartUpload", parts));
    await sendOnce(
      (signal) => s3Xml(bucket, { method: "POST", key, query: { uploadId }, headers: steps.complete, body, signal }),
      COPY_MS_MAX,
    );
  } catch (error) {
    // If this fails too, the bucket lists the upload as unfinished.
    await sendOnce((signal) => s3(bucket, { method: "DELETE", key, query: { uploadId }, signal })).catch(() => {});
    throw error;
  }
}

/** Returns the ETag of what it copied. */
async function copyObject(from: Place, to: Place, options: { replace: boolean; encrypts: boolean }, job: Job): Promise<string> {
  const head = await job.repeatAbortable((signal) => headObject(from.bucket, from.key, from.version, signal));
  if (!head) throw new Error("The file no longer exists.");
  const size = Number(head.get("content-length"));
  const etag = head.get("etag")?.replace("W/", "") ?? "";
  const source = {
    "x-amz-copy-source": `${from.bucket.name}/${encodeURIComponent(from.key)}${from.version ? `?versionId=${encodeURIComponent(from.version)}` : ""}`,
    "x-amz-copy-source-if-match": etag,
  };
  // S3 would store the copy of an encrypted object unencrypted, unless the bucket has a default.
  const encryption = options.encrypts ? {} : startingWith(head, "x-amz-server-side-encryption");
  const storage = { ...encryption, ...startingWith(head, "x-amz-storage-class") };
  const condition: HeaderMap = options.replace ? {} : { "if-none-match": "*" };
  if (size > SINGLE_BYTES_MAX) {
    const create = { ...storage, ...(await attributesOf(from, head)) };
    await copyInParts(to, size, { create, part: source, complete: condition }, job);
    return etag;
  }
  const headers = { ...source, ...storage, ...condition };
  await sendOnce((signal) => s3Xml(to.bucket, { method: "PUT", key: to.key, headers, signal }), COPY_MS_MAX);
  job.bytes += size;
  return etag;
}

/** Whether the remaining files would fail in the same way. */
function endsJob(error: unknown): boolean {
  return error instanceof ApiError && ([0, 401, 403].includes(error.status) || ["NoSuchBucket", "proxy"].includes(error.code));
}

export async function copyObjects(
  { source, targets, version, destination, from, to, replace, move }: Copy,
  job: Job,
): Promise<void> {
  const renamed = (key: string): string => to + key.slice(from.length);
  const isSource = (key: string): boolean =>
    !version && source.name === destination.name && targets.some((target) => contains(target, key));
  if (targets.some(({ key }) => isSource(renamed(key)))) {
    throw new Error("A file or folder cannot be copied into itself. Choose another bucket or path.");
  }
  for (const bucket of move ? [source, destination] : []) {
    if (textOf((await loadSetting(bucket, "versioning")).root, "Status") === "Suspended")
      throw new Error(`Versioning is suspended in ${bucket.name}, so a move could delete an old version. Enable it first.`);
  }
  const encrypts = (await loadSetting(destination, "encryption")).root.children.length > 0;
  const copyOne = async (key: string): Promise<void> => {
    const newKey = renamed(key);
    // Copying a/ to the top would turn a/a/x into a/x.
    if (isSource(newKey)) throw new Error("Its copy would be inside the folder that is being copied.");
    // The top of a bucket needs no folder marker.
    if (newKey === "" && (await headObject(source, key))?.get("content-length") === "0") return;
    if (!replace && (await job.repeatAbortable((signal) => headObject(destination, newKey, undefined, signal)))) {
      if (move)
        throw new Error(
          "Its new name exists, so it stays here. If an earlier move was interrupted, compare the two and delete this one.",
        );
      job.skipped++;
      return;
    }
    const etag = await copyObject(
      { bucket: source, key, version },
      { bucket: destination, key: newKey },
      { replace, encrypts },
      job,
    );
    if (move)
      await sendOnce((signal) => s3(source, { method: "DELETE", key, headers: { "if-match": etag }, signal })).catch(
        (error: unknown) => {
          throw endsJob(error)
            ? error
            : new Error(`It was copied, but not deleted: it may have changed, or be a Swift large object. ${messageOf(error)}`);
        },
      );
    job.done++;
  };
  const keys = keysOf(source, targets, job);
  const work = async (): Promise<void> => {
    for await (const { key } of keys) {
      job.signal.throwIfAborted();
      await copyOne(key).catch((error: unknown) => {
        if (error === job.signal.reason || endsJob(error)) throw error;
        const isChanged = error instanceof ApiError && error.code === "PreconditionFailed";
        job.fail({ key, reason: isChanged ? "The file or its destination changed during the copy." : messageOf(error) });
      });
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_COPIES }, () => work().catch((error: unknown) => job.stop(error))));
  job.signal.throwIfAborted();
}
