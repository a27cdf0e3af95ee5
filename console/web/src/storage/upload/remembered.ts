// What outlives a reload.
//
//     localStorage    uploads.v1.USER        ID ID …   the unfinished multipart uploads that this browser started
//     sessionStorage  interrupted.v1.USER    URL       the folder that this tab is uploading to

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

export function interruptedAt(user: string): string {
  return tabStore.getItem(`interrupted.v1.${user}`) ?? "";
}

export function setInterruptedAt(user: string, url: string): void {
  tabStore.setItem(`interrupted.v1.${user}`, url);
}
