import { Server } from "lucide-react";
import type { ReactNode } from "react";
import type { Overview } from "../api/admin.generated";
import { Badge, Bytes, formatBytes, Menu, Name, Section, Skeleton, TONES, useDialog } from "../ui";
import { DiskDetails, FailDisk, PlannedChange } from "./DiskDialogs";
import { actionsOf, type Disk, formatShare, STATES, zonesOf } from "./disks";
import { NodeState } from "./Nodes";

const STRIPES = "bg-[repeating-linear-gradient(135deg,var(--color-accent)_0_2px,var(--color-accent-soft)_2px_5px)]";

interface MapProps {
  overview?: Overview;
  disks: Disk[];
  canChange: boolean;
}

export function DiskMap({ overview, disks, canChange }: MapProps): ReactNode {
  const scale = Math.max(1, ...disks.map((disk) => disk.capacity));
  const legend = (
    <p className="flex items-center gap-1.5 text-muted text-xs">
      <span className="size-2.5 bg-accent" /> Used
      <span className={`ml-3 size-2.5 ${STRIPES}`} /> Arriving
      <span className="ml-3 tabular-nums">Full width: {formatBytes(scale)}</span>
    </p>
  );
  return (
    <Section title="Disks" buttons={overview && legend}>
      {overview ? (
        // Columns of equal width keep all bars on one scale.
        <div className="grid grid-cols-[repeat(auto-fit,minmax(16rem,1fr))] gap-4">
          {zonesOf(overview, disks).map((zone) => (
            <section key={zone.name} aria-label={zone.name} className="divide-y overflow-hidden rounded-lg border">
              <h3 className="caption bg-surface px-4 py-2.5">{zone.name}</h3>
              {zone.nodes.map((node) => (
                <div key={node.node} className="px-4 pt-3 pb-4">
                  <div className="flex items-center gap-2">
                    <Server className="text-muted" />
                    <h4 className="shrink-0 font-medium">Node {node.node}</h4>
                    <span className="min-w-0 flex-1 text-muted">
                      <Name>{node.name ?? ""}</Name>
                    </span>
                    <NodeState node={node} />
                  </div>
                  <ul aria-label={`Disks of node ${node.node}`}>
                    {node.disks.map((disk) => (
                      <DiskRow key={disk.id} {...{ disk, scale, overview, canChange }} />
                    ))}
                  </ul>
                </div>
              ))}
            </section>
          ))}
        </div>
      ) : (
        <Skeleton className="h-56 w-full" />
      )}
    </Section>
  );
}

function DiskRow({
  disk,
  scale,
  overview,
  canChange,
}: {
  disk: Disk;
  scale: number;
  overview: Overview;
  canChange: boolean;
}): ReactNode {
  const show = useDialog();
  const may = actionsOf(disk, overview);
  const items = [
    { label: "Details", onSelect: () => show(<DiskDetails disk={disk} />) },
    canChange && may.drain && { label: "Drain", onSelect: () => show(<PlannedChange action="drain" disk={disk} />) },
    canChange && may.replace && { label: "Replace", onSelect: () => show(<PlannedChange action="replace" disk={disk} />) },
    canChange && may.fail && { label: "Mark as failed", danger: true, onSelect: () => show(<FailDisk disk={disk} />) },
  ];
  return (
    <li aria-label={`Disk ${disk.id}`} className="mt-1">
      <div className="-mr-2.5 -mb-1 flex items-center whitespace-nowrap text-xs">
        <span className="mr-2 font-medium">Disk {disk.id}</span>
        {disk.state === "In service" ? (
          disk.used >= disk.capacity / 100 && <span className="text-muted">{formatShare(disk.used, disk.capacity)} full</span>
        ) : (
          <Badge tone={STATES[disk.state]}>{disk.state}</Badge>
        )}
        <span className="flex-1 truncate text-right">{disk.capacity > 0 && <Bytes value={disk.used} />}</span>
        <Menu label={`Actions for disk ${disk.id}`} items={items} />
      </div>
      <DiskBar disk={disk} scale={scale} />
    </li>
  );
}

function DiskBar({ disk: { used, capacity, incoming, state }, scale }: { disk: Disk; scale: number }): ReactNode {
  if (capacity === 0)
    return <div role="img" aria-label="Usage unknown" className="h-2.5 rounded-sm border border-edge border-dashed" />;
  const label = `${formatBytes(used)} of ${formatBytes(capacity)} used${incoming ? `, about ${formatBytes(incoming)} arriving` : ""}`;
  const tone = state === "In service" ? "busy" : STATES[state];
  return (
    <div
      role="img"
      aria-label={label}
      title={label}
      className="flex h-2.5 overflow-hidden rounded-sm bg-line *:transition-[width]"
      style={{ width: `${(100 * capacity) / scale}%` }}
    >
      <div className={`shrink-0 bg-current! ${TONES[tone]}`} style={{ width: `${(100 * used) / capacity}%` }} />
      {incoming > 0 && <div className={`min-w-1 ${STRIPES}`} style={{ width: `${(100 * incoming) / capacity}%` }} />}
    </div>
  );
}
