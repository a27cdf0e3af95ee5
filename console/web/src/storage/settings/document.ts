// Forms change a setting's XML in place, so that what they cannot show stays as it is.

import type { UseQueryResult } from "@tanstack/react-query";
import { useData } from "../../api";
import { type Bucket, s3 } from "../s3";
import { element, parseXml, toXml, type Xml } from "../xml";

const ROOTS = {
  versioning: "VersioningConfiguration",
  "object-lock": "ObjectLockConfiguration",
  lifecycle: "LifecycleConfiguration",
  encryption: "ServerSideEncryptionConfiguration",
  cors: "CORSConfiguration",
  replication: "ReplicationConfiguration",
  notification: "NotificationConfiguration",
  website: "WebsiteConfiguration",
  tagging: "Tagging",
  publicAccessBlock: "PublicAccessBlockConfiguration",
  ownershipControls: "OwnershipControls",
};
const MINIMUM_SIZE = "x-amz-transition-default-minimum-object-size";

/** Objects have tags too. */
export type Owner = Bucket & { key?: string; versionId?: string };
export type SettingName = keyof typeof ROOTS;
/** `root` has no children if the bucket lacks the setting. */
export type Setting = { name: SettingName; root: Xml; headers: Record<string, string> };

export async function loadSetting(bucket: Owner, name: SettingName): Promise<Setting> {
  const response = await s3(bucket, { key: bucket.key, query: { [name]: "", versionId: bucket.versionId }, optional: true });
  const missing = response.headers.get("X-Halo-Missing");
  if (missing === "NoSuchBucket") throw new Error(`The bucket ${bucket.name} does not exist.`);
  const size = response.headers.get(MINIMUM_SIZE);
  const root = element(ROOTS[name], missing ? [] : parseXml(await response.text()).children);
  return { name, root, headers: size ? { [MINIMUM_SIZE]: size } : {} };
}

export function useSetting(bucket: Owner, name: SettingName): UseQueryResult<Setting> {
  return useData(["storage", bucket.name, name, bucket.key, bucket.versionId], () => loadSetting(bucket, name));
}

/** Applies `change` to the newest document, so that it keeps what others changed while the form was open. */
export async function changeSetting(bucket: Owner, name: SettingName, change: (root: Xml) => Xml): Promise<void> {
  const { root, headers } = await loadSetting(bucket, name);
  const changed = change(root);
  // S3 has no DELETE for notifications.
  const isPut = changed.children.length > 0 || name === "notification";
  const request = isPut ? { method: "PUT", headers, body: toXml(changed) } : { method: "DELETE" };
  await s3(bucket, { key: bucket.key, query: { [name]: "", versionId: bucket.versionId }, ...request });
}

/** Adds, replaces or removes one entry of a list. */
export function withEntry(list: Xml, before: Xml | undefined, after: Xml | undefined): Xml {
  const entries = list.children;
  const at = before ? entries.map(toXml).indexOf(toXml(before)) : entries.length;
  if (at < 0) throw new Error("Someone else has changed or deleted this entry. Close the form to see the current settings.");
  return element(list.name, [...entries.slice(0, at), after, ...entries.slice(at + 1)]);
}

/** A text field drops line breaks. Unless the user edited it, the stored text stays. */
export function edited(stored: string, typed: string): string {
  return typed === stored.replace(/[\r\n]/g, "") ? stored : typed;
}
