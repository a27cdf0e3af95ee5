import { type ReactNode, useMemo } from "react";
import type { Traffic, TrafficPoint } from "../api/admin.generated";
import { formatBytes, formatDuration, formatNumber, Loaded, Notice, plural, Section } from "../ui";
import { Chart, type ChartSpec, type Series } from "../ui/Chart";
import { useTraffic } from "./requests";
import { stepsOf } from "./series";

const rounded = (value: number): string => formatNumber(Number(value.toFixed(value < 1 ? 2 : value < 100 ? 1 : 0)));

const CHARTS: ChartSpec<TrafficPoint>[] = [
  {
    title: "Throughput",
    format: (rate) => `${formatBytes(rate)}/s`,
    base: 2,
    least: 1024,
    lines: [
      { label: "In", color: "accent", value: (point, seconds) => point.bytes_in / seconds },
      { label: "Out", color: "muted", value: (point, seconds) => point.bytes_out / seconds },
    ],
  },
  {
    title: "Latency",
    format: (ms) => (ms < 1000 ? `${rounded(ms)} ms` : `${rounded(ms / 1000)} s`),
    base: 10,
    least: 10,
    lines: [
      { label: "Median", color: "accent", value: (point) => point.p50_ms },
      { label: "p99", color: "muted", value: (point) => point.p99_ms },
    ],
  },
  {
    title: "Requests and errors",
    format: (rate) => `${rounded(rate)}/s`,
    base: 10,
    least: 1,
    lines: [
      { label: "All", color: "accent", value: (point, seconds) => point.requests / seconds },
      { label: "4xx", color: "muted", value: (point, seconds) => point.client_errors / seconds },
      { label: "5xx", color: "bad", value: (point, seconds) => point.server_errors / seconds },
    ],
  },
];

function seriesOf(traffic: Traffic): Series<TrafficPoint> {
  const { total, points, step_s } = traffic;
  const empty = total.requests === 0 && "No requests recorded in the last hour";
  return { steps: stepsOf(traffic), step_s, total: [total, step_s * points.length], empty };
}

export function TrafficCharts(): ReactNode {
  const query = useTraffic();
  const { total, points = [], step_s = 0, not_counted = [] } = query.data ?? {};
  const data = useMemo(() => query.data && seriesOf(query.data), [query.data]);
  const summary = total && points.length > 0 && (
    <p className="text-muted text-xs tabular-nums">
      {plural(total.requests, "request")} and {plural(total.server_errors, "server error")} in{" "}
      {formatDuration(points.length * step_s)}
    </p>
  );
  return (
    <Section title="S3 and Swift traffic" buttons={summary}>
      <Loaded query={{ ...query, data }} height="h-48">
        {(series) => (
          <div className="grid gap-4 xl:grid-cols-3">
            {CHARTS.map((spec) => (
              <Chart key={spec.title} spec={spec} series={series} />
            ))}
          </div>
        )}
      </Loaded>
      {not_counted.length > 0 && <Notice>Not reporting, so not counted: {not_counted.join(", ")}.</Notice>}
    </Section>
  );
}
