// What outlives a reload.
//
//     localStorage    uploads.v1.USER        ID ID …   the unfinished multipart uploads that this browser started
//     sessionStorage  interrupted.v2.USER    JSON      this tab's unfinished upload

import { browserStore, tabStore } from "../../ui";

const IDS_MAX = 1000;

/** Only these are resumed. Any other upload of the same key belongs to a client that may still be running. */
export function ownUploads(user: string): string[] {
  return browserStore.getItem(`uploads.v1.${user}`)?.match(/\S+/g) ?? [];
}

export function setOwnUpload(user: string, id: string, isOwn: boolean): void {
  const ids = [...ownUploads(user).filter((other) => other !== id), ...(isOwn ? [id] : [])];
  browserStore.setItem(`uploads.v1.${user}`, ids.slice(-IDS_MAX).join(" "));
}

/** `url` is the folder's page. `cause` is empty unless the upload has failed. */
type Unfinished = { url: string; title: string; cause: string };

export function interruptedAt(user: string): Unfinished | null {
  return JSON.parse(tabStore.getItem(`interrupted.v2.${user}`) ?? "null");
}

export function setInterruptedAt(user: string, upload: Unfinished | null): void {
  tabStore.setItem(`interrupted.v2.${user}`, JSON.stringify(upload));
}
