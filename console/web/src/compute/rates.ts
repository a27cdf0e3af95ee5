export type Sample = Record<"age_ms" | "cpu_ns" | `${"memory" | "read" | "written" | "received" | "sent"}_bytes`, number>;

const GAP_MS_MAX = 90_000;

/** Counters become rates per second. After a restart or a pause there is no point, which is drawn as a gap. */
export function rates(samples: Sample[], nowMs: number): { time: number; point?: Sample }[] {
  return samples.slice(1).map((sample, index) => {
    const before = samples[index] as Sample;
    const [time, ms, point] = [(nowMs - sample.age_ms) / 1000, before.age_ms - sample.age_ms, { ...sample }];
    if (sample.cpu_ns < before.cpu_ns || ms > GAP_MS_MAX) return { time };
    for (const name of ["cpu_ns", "read_bytes", "written_bytes", "received_bytes", "sent_bytes"] as const) {
      // A detached disk or NIC takes its counts along.
      point[name] = (Math.max(0, sample[name] - before[name]) * 1000) / ms;
    }
    return { time, point };
  });
}
