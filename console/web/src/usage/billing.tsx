import { Download } from "lucide-react";
import type { ReactNode } from "react";
import { useSearchParams } from "react-router";
import { useApi } from "../api";
import type { Statements } from "../api/admin.generated";
import { Badge, Button, downloadText, Notice, run, SelectField } from "../ui";

const MONTHS_OFFERED = 24;
const METERS: Record<string, string> = {
  requests: "Requests",
  sent: "Data sent",
  vm: "VMs",
  "vm.vcpu": "vCPUs",
  "vm.memory": "VM memory",
  "vm.disk": "VM disks",
  volume: "Volumes",
  snapshot: "Snapshots",
  floating_ip: "Floating IPs",
};

export const NOTHING_YET = { title: "No usage in this month", text: "An hour appears a few minutes after its end." };

export function meterLabel(meter: string): string {
  return METERS[meter] ?? meter.replace("storage.", "Storage, ");
}

function monthBefore(count: number): string {
  const now = new Date();
  return new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - count)).toISOString().slice(0, 7);
}

export function useMonth(): string {
  return /^\d{4}-\d\d$/.exec(useSearchParams()[0].get("month") ?? "")?.[0] ?? monthBefore(0);
}

/** Chooses the month, says whether it is final, and exports it. `exports` has a URL for each label. */
export function MonthBar({ found, exports }: { found?: Statements; exports: Record<string, string> }): ReactNode {
  const [api, month, [, setSearch]] = [useApi(), useMonth(), useSearchParams()];
  const months = new Set([month, ...Array.from({ length: MONTHS_OFFERED }, (_, count) => monthBefore(count))]);
  const save = async (label: string, url: string): Promise<void> => {
    const response = await api.request("GET", url, { query: { format: "csv" } });
    downloadText(await response.text(), `${label.toLowerCase()}-${month}.csv`);
  };
  return (
    <>
      <div className="flex flex-wrap items-center gap-3">
        <SelectField
          label="Month"
          hideLabel
          options={[...months].sort().reverse()}
          value={month}
          onChange={({ target }) => setSearch({ month: target.value })}
        />
        {found && <Badge tone={found.closed ? "good" : "neutral"}>{found.closed ? "Closed" : "Open"}</Badge>}
        <p className="grow text-muted">
          {found?.until && !found.closed && `Until ${found.until.slice(0, 16).replace("T", " ")} UTC`}
        </p>
        <div className="flex gap-2">
          {Object.entries(exports).map(([label, url]) => (
            <Button key={label} icon={Download} onClick={() => run(() => save(label, url))}>{`${label} as CSV`}</Button>
          ))}
        </div>
      </div>
      {found?.problem && <Notice>{found.problem}</Notice>}
    </>
  );
}
