import { unreachable } from "../../api";
import type { Job, Result, Sum } from "./checksum";

const READ_BYTES = 2 << 20;

let worker: Worker | undefined;
let lastId = 0;
const waiting = new Map<number, PromiseWithResolvers<Sum>>();

function startWorker(): Worker {
  const started = new Worker(new URL("./checksum.ts", import.meta.url), { type: "module" });
  started.onmessage = ({ data: { id, sum } }: MessageEvent<Result>): void => {
    if (sum) waiting.get(id)?.resolve(sum);
    else waiting.get(id)?.reject(new Error("The file has changed or cannot be read. Add it again."));
  };
  // Its script did not load, so the next attempt starts another.
  started.onerror = (): void => {
    worker = undefined;
    for (const job of waiting.values()) job.reject(unreachable());
  };
  return started;
}

function submit(job: Job): Promise<Sum> {
  const result = Promise.withResolvers<Sum>();
  waiting.set(job.id, result);
  worker ??= startWorker();
  worker.postMessage(job);
  return result.promise.finally(() => waiting.delete(job.id));
}

/** The CRC64NVME checksum of a file or part, which is read a little at a time. */
export async function checksumOf(blob: Blob, signal: AbortSignal, onProgress?: (bytes: number) => void): Promise<string> {
  let sum: Sum | undefined;
  for (let at = 0; !sum || at < blob.size; at += READ_BYTES) {
    signal.throwIfAborted();
    onProgress?.(at);
    sum = await submit({ id: ++lastId, blob: blob.slice(at, at + READ_BYTES), previous: sum?.crc });
  }
  return sum.text;
}
