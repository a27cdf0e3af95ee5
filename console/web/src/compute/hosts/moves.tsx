// The moves of a drain, of a balancing plan, or after a host's loss.
import { ArrowRightLeft } from "lucide-react";
import { type ReactNode, useState } from "react";
import { path, useApi, useData } from "../../api";
import type { DrainStatus, ServerMove } from "../../api/admin.generated";
import { Badge, Checkbox, FormDialog, type Loadable, Loaded, None, Notice, plural, Table } from "../../ui";

export const drainPath = (host: string): string => `admin/v1/compute${path`/hosts/${host}/drain`}`;

function State({ state, live, percent }: ServerMove): ReactNode {
  if (state === "moving") return <Badge tone="busy">{percent === null ? "Moving" : `${percent} %`}</Badge>;
  if (state === "planned") return <Badge tone="neutral">{live ? "Will move live" : "Will move cold"}</Badge>;
  return <Badge tone="warn">{state === "busy" ? "Waits" : "Stays"}</Badge>;
}

export const reasonCell = ({ reason }: { reason: string | null }): ReactNode =>
  reason ? <p className="wrap-anywhere whitespace-normal py-2">{reason}</p> : <None />;

export function Moves(props: {
  label: string;
  query: Loadable<unknown>;
  rows: ServerMove[] | undefined;
  empty: string;
}): ReactNode {
  return (
    <Table
      {...props}
      rowKey={(move) => move.server + move.state}
      empty={{ icon: ArrowRightLeft, title: props.empty }}
      columns={[
        { header: "VM", cell: (move) => move.name },
        { header: "State", width: 36, cell: (move) => <State {...move} /> },
        { header: "From", width: 32, cell: (move) => move.source },
        { header: "To", width: 32, cell: (move) => move.destination ?? <None /> },
        { header: "Reason", cell: reasonCell },
      ]}
    />
  );
}

export function Drain({ host }: { host: string }): ReactNode {
  const [api, [restarts, setRestarts]] = [useApi(), useState(false)];
  const request = (dry_run: boolean): Promise<DrainStatus> =>
    api.json("POST", drainPath(host), { json: { dry_run, allow_restart: restarts } });
  const plan = useData(["drain plan", host, restarts], () => request(true));
  return (
    <FormDialog
      title={`Drain ${host}`}
      description="Disables the host and moves its VMs away, two at a time. The Maintenance tab shows the progress."
      submit="Drain"
      onSubmit={() => request(false)}
    >
      <Checkbox
        label="Restart VMs that cannot move while they run"
        checked={restarts}
        onChange={(event) => setRestarts(event.target.checked)}
      />
      <Loaded query={plan}>
        {({ servers }) => (
          <>
            <p>{plural(servers.filter((move) => move.state !== "stays").length, "VM")} will move.</p>
            {servers
              .filter((move) => move.state === "stays")
              .map((move) => (
                <Notice key={move.server} tone="warn" title={`${move.name} stays`}>
                  {move.reason}
                </Notice>
              ))}
          </>
        )}
      </Loaded>
    </FormDialog>
  );
}
