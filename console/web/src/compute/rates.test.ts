import { expect, test } from "vitest";
import { rates } from "./rates";

test("counters become rates, and a restart or pause a gap", () => {
  const rest = { memory_bytes: 7, read_bytes: 0, written_bytes: 0, received_bytes: 0, sent_bytes: 0 };
  const samples = [
    [300, 100],
    [280, 300],
    [260, 5],
    [0, 9],
  ].map(([age = 0, cpu_ns = 0]) => ({ ...rest, age_ms: age * 1000, cpu_ns }));
  expect(rates(samples, 300_000)).toEqual([{ time: 20, point: { ...samples[1], cpu_ns: 10 } }, { time: 40 }, { time: 300 }]);
});
