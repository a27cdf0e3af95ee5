import "uplot/dist/uPlot.min.css";
import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect, useRef, useState } from "react";
import type uPlot from "uplot";
import { axisTop } from "./format";
import { tokenColor, useTheme } from "./theme";

export interface ChartSpec<Point> {
  title: string;
  format: (value: number) => string;
  base: 2 | 10;
  /** The top of the axis while the values are small. */
  least: number;
  lines: { label: string; color: string; value: (point: Point, seconds: number) => number | null }[];
}

export interface Series<Point> {
  /** In Unix seconds. A step without a point is a gap. */
  steps: { time: number; point?: Point }[];
  step_s: number;
  /** The sum of all points, and its seconds. */
  total?: [Point, number];
  /** Why there is nothing to draw. */
  empty?: string | false;
}

const HOUR_S = 3600;
const STROKES = [
  { dash: [], legend: "solid" },
  { dash: [4, 3], legend: "dashed" },
  { dash: [2, 2], legend: "dotted" },
] as const;

function clock(seconds: number, timeStyle: "short" | "medium"): string {
  return new Date(seconds * 1000).toLocaleTimeString("en-US", { timeStyle, hourCycle: "h23" });
}

/** Hourly series are in UTC, as statements are. */
function utc(seconds: number, ...parts: ("day" | "hour")[]): string {
  const date = new Date(seconds * 1000);
  const texts = {
    day: date.toLocaleDateString("en-US", { month: "short", day: "numeric", timeZone: "UTC" }),
    hour: date.toISOString().slice(11, 16),
  };
  return parts.map((part) => texts[part]).join(", ");
}

function optionsOf<Point>(spec: ChartSpec<Point>, isHourly: boolean, element: HTMLElement): uPlot.Options {
  const { fontSize, fontFamily } = getComputedStyle(element);
  const axis = { font: `${fontSize} ${fontFamily}`, stroke: tokenColor("muted"), ticks: { show: false } };
  const lines = spec.lines.map(({ color }, index): uPlot.Series => {
    const stroke = tokenColor(color);
    const fill = index === 0 ? stroke.replace(")", ", 0.12)") : undefined;
    // A value between two gaps has no line.
    const alone = ({ data }: uPlot, line: number): number[] =>
      [...(data[line] ?? [])].flatMap((value, at, all) =>
        value != null && all[at - 1] == null && all[at + 1] == null ? at : [],
      );
    return {
      stroke,
      fill,
      width: 1.5,
      dash: STROKES[index]?.dash.slice(),
      points: { show: false, filter: alone, size: 4, fill: stroke },
    };
  });
  return {
    width: element.clientWidth,
    height: element.clientHeight,
    padding: [8, 18, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: "traffic" } },
    scales: {
      x: {
        time: !isHourly,
        range: ({ data: [times] }) => [Math.min(times[0] ?? 0, (times.at(-1) ?? 0) - 60), times.at(-1) ?? 0],
      },
      y: { range: (_, _lowest, highest) => [0, axisTop(Math.max(highest, spec.least), spec.base)] },
    },
    axes: [
      {
        ...axis,
        size: 20,
        space: 56,
        incrs: isHourly ? [1, 3, 6, 12, 24, 48, 96, 168, 336].map((hours) => hours * HOUR_S) : [60, 120, 300, 600, 900, 1800],
        grid: { show: false },
        values: (_, times) =>
          times.map((time) => (isHourly ? utc(time, time % (24 * HOUR_S) ? "hour" : "day") : clock(time, "short"))),
      },
      {
        ...axis,
        size: (_, labels) => 8 + 6.5 * Math.max(3, ...(labels ?? []).map((label) => label.length)),
        grid: { stroke: tokenColor("line"), width: 1 },
        splits: (_, _axis, _bottom, top) => [0, top / 2, top],
        values: (_, values) => values.map(spec.format),
      },
    ],
    series: [{}, ...lines],
  };
}

/** The legend has the values under the pointer, or else those of the whole time or of the last step. */
export function Chart<Point>({ spec, series }: { spec: ChartSpec<Point>; series: Series<Point> }): ReactNode {
  const { data: library, isError } = useQuery({ queryKey: ["uplot"], queryFn: () => import("uplot"), staleTime: "static" });
  const box = useRef<HTMLDivElement>(null);
  const [hovered, setHovered] = useState(-1);
  const { steps, step_s, total, empty } = series;
  const theme = useTheme();
  const isHourly = step_s === HOUR_S;

  // biome-ignore lint/correctness/useExhaustiveDependencies: a canvas does not follow the theme by itself.
  useEffect(() => {
    const element = box.current;
    if (!library || !element) return;
    const lines = spec.lines.map((line) => steps.map(({ point }) => (point ? line.value(point, step_s) : null)));
    const hooks = { setCursor: [({ cursor }: uPlot) => setHovered(cursor.idx ?? -1)] };
    const plot = new library.default(
      { ...optionsOf(spec, isHourly, element), hooks },
      [steps.map((step) => step.time), ...lines],
      element,
    );
    // A red line along the axis would suggest errors where there are none.
    for (const [index, values] of lines.entries()) if (!values.some(Boolean)) plot.setSeries(index + 1, { show: false });
    const observer = new ResizeObserver(() => plot.setSize({ width: element.clientWidth, height: element.clientHeight }));
    observer.observe(element);
    return () => {
      observer.disconnect();
      plot.destroy();
    };
  }, [library, spec, steps, theme]);

  const step = steps[hovered] ?? (total ? undefined : steps.at(-1));
  const [point, seconds] = total && !step ? total : [step?.point, step_s];
  const time = step && (isHourly ? utc(step.time, "day", "hour") : clock(step.time, "medium"));
  return (
    <figure aria-label={spec.title} className="min-w-0 rounded-lg border p-4 text-xs tabular-nums">
      <div className="flex items-baseline justify-between">
        <h3 className="font-medium text-sm">{spec.title}</h3>
        <span className="text-muted">{time ?? (total && "Overall")}</span>
      </div>
      <div className="mt-1 mb-3 flex gap-4 overflow-hidden whitespace-nowrap">
        {spec.lines.map((line, index) => {
          const value = point && !empty ? line.value(point, seconds) : null;
          return (
            <p key={line.label} className="flex items-center gap-1.5">
              <span
                className="w-4 border-t-2"
                style={{ borderColor: `var(--color-${line.color})`, borderTopStyle: STROKES[index]?.legend }}
              />
              <span className="text-muted">{line.label}</span> {value === null ? "—" : spec.format(value)}
            </p>
          );
        })}
      </div>
      {empty || isError ? (
        <p className="grid h-26 place-items-center rounded-md bg-surface text-muted">
          {empty || "Reload the page to see this chart"}
        </p>
      ) : (
        <div ref={box} aria-hidden aria-busy={!library} className="h-26 overflow-hidden" />
      )}
    </figure>
  );
}
