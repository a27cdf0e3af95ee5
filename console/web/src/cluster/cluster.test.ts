import { expect, test } from "vitest";
import type { DeviceLine, Overview, Placement, TrafficPoint } from "../api/admin.generated";
import { axisTop } from "../ui/format";
import { secondsLeft } from "./backlog";
import { actionsOf, disksOf } from "./disks";
import { stepsOf } from "./series";
import { UNKNOWN, verdictOf } from "./verdict";

function overviewOf(report: Partial<DeviceLine>, rings: Partial<Placement>[], up = true): Overview {
  const devices = [{ device: 0, node: 1, state: "ok", used_bytes: 1, capacity_bytes: 100, ...report }];
  const placement = rings.map((ring) => ({ device: 0, node: 1, weight: 1, partitions: 9, partitions_before: 0, ...ring }));
  return { status: { nodes: [{ node: 1, up }], devices, placement, free_space: [] }, activity: null } as Overview;
}

const EMPTY = { weight: 0, partitions: 0 };

test.each([
  ["In service", "drain,fail", overviewOf({}, [EMPTY, {}])],
  ["Not in a ring", "", overviewOf({}, [])],
  ["Draining", "", overviewOf({}, [EMPTY, { ...EMPTY, partitions_before: 9 }])],
  ["Partly drained", "drain,fail", overviewOf({}, [{ weight: 0 }])],
  ["Drained", "", overviewOf({}, [EMPTY])],
  ["Nearly full", "drain,fail", overviewOf({ used_bytes: 90 }, [{}])],
  ["Offline", "drain,fail,replace", overviewOf({ state: "out", problem: "gone" }, [{}])],
  ["Unreachable", "drain,fail", overviewOf({ state: "out", problem: "gone" }, [{}], false)],
  ["Failed", "drain,replace", overviewOf({}, [{ failed: true }])],
])("a disk that is %s offers: %s", (state, actions, overview) => {
  const found = disksOf(overview).map((disk) => [
    disk.state,
    Object.entries(actionsOf(disk, overview))
      .flatMap(([name, may]) => (may ? name : []))
      .join(),
  ]);
  expect(found).toEqual([[state, actions]]);
});

test("a disk can be drained only if enough others remain", () => {
  const drains = (count: number): boolean => {
    const overview = overviewOf(
      {},
      Array.from({ length: count }, (_, device) => ({ device, policy: "p" })),
    );
    overview.status.free_space = [{ policy: "p", pieces: 3, pieces_needed: 1, bytes: 0 }];
    return disksOf(overview).some((disk) => actionsOf(disk, overview).drain);
  };
  expect([3, 4].map(drains)).toEqual([false, true]);
});

test("only the server calls a cluster healthy", () => {
  expect(verdictOf({ healthy: false, placement: [], warnings: [], problems: [] })).toBe(UNKNOWN);
  expect(
    verdictOf({ healthy: false, placement: [], warnings: [], problems: [{ kind: "new_kind", sentence: "" }] }).text,
  ).toContain("degraded: new kind");
});

test("a repair has a time left once it makes progress", () => {
  expect([100, 80].map((left) => secondsLeft({ left: 100, atMs: 0 }, { left, atMs: 10_000 }))).toEqual([null, 40]);
});

test("time without a report is a gap, and axes end at round numbers", () => {
  const points = [{ start_ms: 10_000 }, { start_ms: 30_000 }] as TrafficPoint[];
  expect(stepsOf({ points, step_s: 10 }).map((step) => step.point?.start_ms)).toEqual([10_000, undefined, 30_000]);
  expect(stepsOf({ points: [], step_s: 10 })).toEqual([]);
  expect([axisTop(1025, 2), axisTop(41, 10), axisTop(1000, 10)]).toEqual([2048, 60, 1000]);
});

test("a failed disk is a warning until it is replaced or drained", () => {
  const tone = (ring: Partial<Placement>): string =>
    verdictOf({ ...overviewOf({}, [ring]).status, healthy: true, problems: [], warnings: [] }).tone;
  expect([{ failed: true }, { failed: false }, { failed: true, weight: 0 }].map(tone)).toEqual(["warn", "good", "good"]);
});
