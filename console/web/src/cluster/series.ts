import type { Traffic, TrafficPoint } from "../api/admin.generated";

/** Every step from the first point to the last, in Unix seconds. A step without a report has no point, and is drawn as a gap. */
export function stepsOf({ points, step_s }: Pick<Traffic, "points" | "step_s">): { time: number; point?: TrafficPoint }[] {
  const byTime = new Map(points.map((point) => [point.start_ms / 1000, point]));
  const [first, last] = [Math.min(...byTime.keys()), Math.max(...byTime.keys())];
  const times = Array.from({ length: (last - first) / step_s + 1 }, (_, index) => first + index * step_s);
  return times.map((time) => ({ time, point: byTime.get(time) }));
}
