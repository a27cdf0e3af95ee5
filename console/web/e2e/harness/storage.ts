import type { Page } from "playwright-core";
import { newPage, openConsole } from "./browser";
import type { Cluster, Login } from "./cluster";
import { inParallel } from "./programs";

/** `path` is a bucket's name and the rest of the URL. */
export function openBucket(cluster: Cluster, path: string, user?: Login): Promise<Page> {
  return openConsole(cluster, { user, path: `/projects/${cluster.project}/buckets/${path}` });
}

/** Each object's content is its key. */
export function putKeys(cluster: Cluster, bucket: string, keys: string[]): Promise<void> {
  return inParallel(keys, (key) => cluster.s3("PUT", `${bucket}/${key}`, { body: key.endsWith("/") ? "" : key }), 32);
}

export async function listKeys(cluster: Cluster, bucket: string, marker = ""): Promise<string[]> {
  const { text } = await cluster.s3("GET", bucket, { query: { marker, "encoding-type": "url" } });
  const keys = [...text.matchAll(/<Key>([^<]*)/g)].map(([, key = ""]) => decodeURIComponent(key));
  return text.includes("<IsTruncated>true") ? [...keys, ...(await listKeys(cluster, bucket, keys.at(-1)))] : keys;
}

export function shownNames(page: Page): Promise<string[]> {
  return page.locator("tbody a").allTextContents();
}

/** A PDF that Chromium prints. Its pages are filled with these colours. */
export async function putPdf(cluster: Cluster, resource: string, ...colors: string[]): Promise<void> {
  const page = await newPage(cluster);
  const sheet = (color: string): string =>
    `<h1 style="background: ${color}; height: 8in; padding: 1in; break-inside: avoid">Quarterly report</h1>`;
  await page.setContent(colors.map(sheet).join(""));
  await cluster.s3("PUT", resource, { body: await page.pdf({ printBackground: true }) });
}
