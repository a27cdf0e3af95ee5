import type { UseQueryResult } from "@tanstack/react-query";
import { useParams } from "react-router";
import { type Api, type Query, useApi, useData, useProject, withQuery } from "../api";
import { checkAndDownload, download, run } from "../ui";
import type { Bucket } from "./s3";
import { useSetting } from "./settings/document";
import { textOf } from "./xml";

export type BucketSummary = { name: string; objects: number; bytes: number; old_bytes: number; created_ms: number };
/** `url` is the bucket's page. */
export type ShownBucket = Bucket & { url: string };

export async function loadBuckets(api: Api): Promise<BucketSummary[]> {
  return (await api.get<{ buckets: BucketSummary[] }>("buckets")).buckets;
}

export function useBuckets(): UseQueryResult<BucketSummary[]> {
  return useData(["storage", "buckets"], loadBuckets);
}

export function useBucketNamed(): (name: string) => ShownBucket {
  const api = useApi();
  const { url } = useProject();
  return (name) => ({ api, name, url: `${url}/buckets/${encodeURIComponent(name)}` });
}

export function useBucket(): ShownBucket {
  return useBucketNamed()(useParams().bucket ?? "");
}

/** "Enabled", "Suspended", empty if it was never on, or undefined while unknown. */
export function useVersioning(bucket: Bucket): string | undefined {
  const { data } = useSetting(bucket, "versioning");
  return data && textOf(data.root, "Status");
}

export function folderUrl(bucket: ShownBucket, prefix: string, deleted = false): string {
  return withQuery(bucket.url, { prefix: prefix || undefined, deleted: deleted || undefined });
}

export function objectUrl(bucket: ShownBucket, key: string, version?: string): string {
  return withQuery(`${bucket.url}/object`, { key, version });
}

export function downloadUrl(bucket: Bucket, key: string, query?: Query): string {
  return bucket.api.url("download", { bucket: bucket.name, key, ...query });
}

/** Checks first, because a browser does not show why a download failed. */
export function downloadZip({ api, name: bucket }: Bucket, prefix: string): Promise<void> {
  return run(async () => {
    await api.get("zip", { bucket, prefix, check: 1 });
    download(api.url("zip", { bucket, prefix }));
  });
}

export function downloadObject(bucket: Bucket, key: string, version?: string): Promise<void> {
  return checkAndDownload(bucket.api, downloadUrl(bucket, key, { version }));
}
