// The worker that reads files and computes their checksums.

import { type Crc, EMPTY, extend, toBase64 } from "./crc64";

export type Job = { id: number; blob: Blob; previous?: Crc };
export type Sum = { crc: Crc; text: string };
/** There is no sum if the file could not be read. */
export type Result = { id: number; sum?: Sum };

const BUFFER_BYTES = 1 << 20;

function reusingReader(blob: Blob): ReadableStreamBYOBReader | undefined {
  try {
    return blob.size > BUFFER_BYTES ? blob.stream().getReader({ mode: "byob" }) : undefined;
  } catch {
    // Older versions of Safari lack it.
    return undefined;
  }
}

/** Reading into one buffer takes Chromium half the CPU time of reading into new ones. */
async function read(blob: Blob, crc: Crc): Promise<Crc> {
  const reader = reusingReader(blob);
  if (!reader) return extend(crc, new DataView(await blob.arrayBuffer()));
  for (let buffer = new ArrayBuffer(BUFFER_BYTES), left = blob.size; ; ) {
    const { done, value } = await reader.read(new DataView(buffer));
    if (done && left > 0) throw new Error("the file has shrunk");
    if (done) return crc;
    [crc, buffer, left] = [extend(crc, value), value.buffer, left - value.byteLength];
  }
}

self.onmessage = async ({ data: { id, blob, previous = EMPTY } }: MessageEvent<Job>): Promise<void> => {
  try {
    const crc = await read(blob, previous);
    postMessage({ id, sum: { crc, text: toBase64(crc) } } satisfies Result);
  } catch {
    postMessage({ id } satisfies Result);
  }
};
