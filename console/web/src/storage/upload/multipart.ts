// S3's multipart requests.

import { hasCode } from "../requests";
import { type Bucket, PARTS_MAX, s3, s3Xml } from "../s3";
import { children, element, textOf, toXml } from "../xml";

export type Upload = { key: string; id: string };
export type ListedUpload = Upload & { started: string };
export type Part = { number: number; size: number; etag: string; checksum: string };

export const PART_BYTES_MIN = 8 << 20;

/** Depends only on the file's size, so that a resumed upload has the same parts. */
export function partBytes(fileBytes: number): number {
  return PART_BYTES_MIN * Math.max(1, Math.ceil(fileBytes / PARTS_MAX / PART_BYTES_MIN));
}

export async function listUploads(
  bucket: Bucket,
  { prefix, after, limit }: { prefix?: string; after?: Upload; limit?: number },
  signal?: AbortSignal,
): Promise<{ uploads: ListedUpload[]; more: boolean }> {
  const page = { "key-marker": after?.key, "upload-id-marker": after?.id, "max-uploads": limit };
  const root = await s3Xml(bucket, { query: { uploads: "", prefix, "encoding-type": "url", ...page }, signal });
  const uploads = children(root, "Upload").map((item) => ({
    key: decodeURIComponent(textOf(item, "Key")),
    id: textOf(item, "UploadId"),
    started: textOf(item, "Initiated"),
  }));
  return { uploads, more: textOf(root, "IsTruncated") === "true" };
}

export async function createUpload(bucket: Bucket, key: string, type: string, signal: AbortSignal): Promise<Upload> {
  const headers = { "Content-Type": type, "x-amz-checksum-algorithm": "CRC64NVME" };
  return { key, id: textOf(await s3Xml(bucket, { method: "POST", key, query: { uploads: "" }, headers, signal }), "UploadId") };
}

export async function listParts(bucket: Bucket, { key, id }: Upload, signal: AbortSignal): Promise<Map<number, Part>> {
  const parts = new Map<number, Part>();
  for (let after = 0; after < PARTS_MAX;) {
    const root = await s3Xml(bucket, { key, query: { uploadId: id, "part-number-marker": after }, signal });
    const page = children(root, "Part");
    for (const item of page) {
      after = Number(textOf(item, "PartNumber"));
      const size = Number(textOf(item, "Size"));
      parts.set(after, { number: after, size, etag: textOf(item, "ETag"), checksum: textOf(item, "ChecksumCRC64NVME") });
    }
    if (page.length === 0 || textOf(root, "IsTruncated") !== "true") break;
  }
  return parts;
}

/** May be repeated: Halo remembers that an upload was completed. */
export async function completeUpload(
  bucket: Bucket,
  { key, id }: Upload,
  parts: Part[],
  condition: Record<string, string>,
  signal: AbortSignal,
): Promise<void> {
  const list = parts.map(({ number, etag, checksum }) =>
    element("Part", [element("PartNumber", number), element("ETag", etag), element("ChecksumCRC64NVME", checksum)]),
  );
  const headers = { ...condition, "x-amz-mp-object-size": String(parts.reduce((sum, { size }) => sum + size, 0)) };
  const body = toXml(element("CompleteMultipartUpload", list));
  await s3Xml(bucket, { method: "POST", key, query: { uploadId: id }, headers, body, signal });
}

export async function abortUpload(bucket: Bucket, { key, id }: Upload, signal?: AbortSignal): Promise<void> {
  await s3(bucket, { method: "DELETE", key, query: { uploadId: id }, signal }).catch((error: unknown) => {
    if (!hasCode(error, "NoSuchUpload", "NoSuchBucket")) throw error;
  });
}
