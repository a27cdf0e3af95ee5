import type { ReactNode } from "react";
import { type Api, useData } from "../api";
import { formatBytes, Loaded, MIB } from "../ui";
import { Chart, type ChartSpec, type Series } from "../ui/Chart";
import { rates, type Sample } from "./rates";
import { vmPath } from "./requests";
import type { Vm } from "./vm";

const RATE = { format: (rate: number) => `${formatBytes(rate)}/s`, base: 2, least: 1024 } as const;
const CHARTS: ChartSpec<Sample>[] = [
  {
    title: "CPU",
    format: (cores) => cores.toFixed(2),
    base: 10,
    least: 1,
    lines: [{ label: "Busy cores", color: "accent", value: (point) => point.cpu_ns / 1e9 }],
  },
  {
    title: "Memory",
    format: formatBytes,
    base: 2,
    least: MIB,
    lines: [{ label: "Held on the host", color: "accent", value: (point) => point.memory_bytes }],
  },
  {
    ...RATE,
    title: "Disks",
    lines: [
      { label: "Read", color: "accent", value: (point) => point.read_bytes },
      { label: "Written", color: "muted", value: (point) => point.written_bytes },
    ],
  },
  {
    ...RATE,
    title: "Network",
    lines: [
      { label: "Received", color: "accent", value: (point) => point.received_bytes },
      { label: "Sent", color: "muted", value: (point) => point.sent_bytes },
    ],
  },
];

export function Metrics({ vm }: { vm: Vm }): ReactNode {
  const load = async (api: Api): Promise<Series<Sample>> => {
    const steps = rates((await api.get<{ samples: Sample[] }>(`${vmPath(vm.id)}/metrics`)).samples, Date.now());
    return { steps, step_s: 1, empty: steps.length === 0 && "Shown once the VM has run for a minute" };
  };
  return (
    <Loaded query={useData(["vm metrics", vm.id], load, { refetchInterval: 20_000 })}>
      {(series) => (
        <section aria-label="The last hour" className="grid gap-4 lg:grid-cols-2">
          <h2 className="sr-only">The last hour</h2>
          {CHARTS.map((spec) => (
            <Chart key={spec.title} spec={spec} series={series} />
          ))}
        </section>
      )}
    </Loaded>
  );
}
