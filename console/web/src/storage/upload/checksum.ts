// The worker that reads files and computes their checksums.

import { type Crc, EMPTY, extend, toBase64 } from "./crc64";

export type Job = { id: number; blob: Blob; previous?: Crc };
export type Sum = { crc: Crc; text: string };
/** There is no sum if the file could not be read. */
export type Result = { id: number; sum?: Sum };

self.onmessage = async ({ data: { id, blob, previous = EMPTY } }: MessageEvent<Job>): Promise<void> => {
  try {
    // A stream into one buffer takes less CPU time, but in Chromium some of its reads never end.
    const crc = extend(previous, new DataView(await blob.arrayBuffer()));
    postMessage({ id, sum: { crc, text: toBase64(crc) } } satisfies Result);
  } catch {
    postMessage({ id } satisfies Result);
  }
};
