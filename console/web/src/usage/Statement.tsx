import { ReceiptText } from "lucide-react";
import { type ReactNode, useMemo } from "react";
import { path, useData } from "../api";
import type { HourLine, Hours, Statements } from "../api/admin.generated";
import { formatBytes, formatNumber, LoadError, None, Section, Table } from "../ui";
import { Chart, type ChartSpec, type Series } from "../ui/Chart";
import { MonthBar, meterLabel, NOTHING_YET, useMonth } from "./billing";

const HOUR_MS = 3_600_000;
const BYTES = { format: formatBytes, base: 2, least: 1024 } as const;
const COUNT = { format: (count: number) => formatNumber(Number(count.toFixed(2))), base: 10, least: 2 } as const;
/** By the unit of a count: how it becomes the value that a chart shows. */
const UNITS = {
  "byte-hours": { ...BYTES, label: "Stored", factor: 1 },
  requests: { ...COUNT, label: "In the hour", factor: 1 },
  bytes: { ...BYTES, label: "In the hour", factor: 1 },
  ms: { ...COUNT, label: "Average", factor: 1 / HOUR_MS },
  "MiB-ms": { ...BYTES, label: "Average", factor: 2 ** 20 / HOUR_MS },
  "GiB-ms": { ...BYTES, label: "Average", factor: 2 ** 30 / HOUR_MS },
};
const { format: quantity } = new Intl.NumberFormat("en-US", {
  maximumFractionDigits: 3,
  maximumSignificantDigits: 2,
  roundingPriority: "morePrecision",
});

function chartOf(
  meter: string,
  lines: HourLine[],
  { month, until }: Statements,
): { spec: ChartSpec<HourLine>; series: Series<HourLine> } {
  const [first, start] = [lines[0] as HourLine, Date.parse(`${month}-01`)];
  const { label, factor, ...axis } = UNITS[first.unit as keyof typeof UNITS];
  const byTime = new Map(lines.map((line) => [Date.parse(line.hour), line]));
  const times = Array.from({ length: (Date.parse(until ?? "") - start) / HOUR_MS }, (_, hour) => start + hour * HOUR_MS);
  const steps = times.map((time) => ({ time: time / 1000, point: byTime.get(time) ?? { ...first, count: "0" } }));
  return {
    spec: {
      ...axis,
      title: meterLabel(meter),
      lines: [{ label, color: "accent", value: ({ count }) => Number(count) * factor }],
    },
    series: { steps, step_s: HOUR_MS / 1000 },
  };
}

function Charts({ url, found }: { url: string; found: Statements }): ReactNode {
  const query = useData([url, found.until], (api) => api.get<Hours>(url));
  const charts = useMemo(
    () => [...Map.groupBy(query.data?.hours ?? [], ({ meter }) => meter)].map(([meter, lines]) => chartOf(meter, lines, found)),
    [query.data, found],
  );
  return (
    <Section title="By the hour" description="Times are in UTC.">
      <LoadError query={query} />
      <div aria-busy={query.isPending} className="grid gap-4 md:grid-cols-2 xl:grid-cols-3">
        {charts.map((chart) => (
          <Chart key={chart.spec.title} {...chart} />
        ))}
      </div>
    </Section>
  );
}

export function Statement({ project }: { project: string }): ReactNode {
  const url = path`admin/v1/usage/${useMonth()}/${project}`;
  const query = useData([url], (api) => api.get<Statements>(url));
  const [found, own, currency] = [query.data, query.data?.statements[0], query.data?.currency];
  return (
    <>
      <MonthBar found={found} exports={{ Statement: url, Hours: `${url}/hours` }} />
      <Table
        label="Statement"
        query={query}
        rows={found && (own?.lines ?? [])}
        rowKey={({ meter, from }) => meter + from}
        columns={[
          { header: "Item", cell: ({ meter }) => meterLabel(meter) },
          { header: "From", width: 32, priority: 2, cell: ({ from }) => from },
          { header: "Quantity", numeric: true, priority: currency ? 2 : 1, cell: (line) => quantity(Number(line.quantity)) },
          { header: "Unit", priority: currency ? 2 : 1, cell: ({ unit }) => unit },
          !!currency && {
            header: "Price",
            width: 32,
            numeric: true,
            priority: 2,
            cell: ({ price }) => price ?? <None>Free</None>,
          },
          !!currency && { header: "Cost", width: 28, numeric: true, priority: 1, cell: ({ cost }) => cost },
        ]}
        empty={{ icon: ReceiptText, ...NOTHING_YET }}
      />
      {own && currency && (
        <p className="-mt-2 pr-4 text-right font-medium text-base">{`Total${found?.closed ? "" : " so far"}: ${own.total} ${currency}`}</p>
      )}
      {found && own && <Charts url={`${url}/hours`} found={found} />}
    </>
  );
}
