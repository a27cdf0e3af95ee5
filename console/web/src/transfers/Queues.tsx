import { ArrowLeftRight, Bell } from "lucide-react";
import type { ReactNode } from "react";
import { useApi, useCan } from "../api";
import type { Deliveries, DeliveryLine } from "../api/admin.generated";
import { type Column, FormDialog, formatDuration, formatNumber, type MenuItems, run, Section, Table, useDialog } from "../ui";
import { Summary, usePolled } from "./parts";

function rowName({ bucket, destination }: DeliveryLine): string {
  return `${bucket} to ${destination}`;
}

const COLUMNS: Column<DeliveryLine>[] = [
  {
    header: "Bucket",
    cell: (line) => (
      <Summary
        name={rowName(line)}
        notes={[line.scanning && "More versions are being queued"]}
        errors={[line.error && `Waiting: ${line.error}`, line.failure && `Latest failure: ${line.failure}`]}
      />
    ),
  },
  { header: "Backlog", numeric: true, width: 28, cell: ({ backlog }) => formatNumber(backlog) },
  { header: "Lag", numeric: true, width: 32, cell: ({ lag_s }) => formatDuration(lag_s) },
];

export function Queues(): ReactNode {
  const [api, can, show] = [useApi(), useCan(), useDialog()];
  const query = usePolled<Deliveries>("deliveries");
  // The queue of a deleted bucket can have the same names as its successor's.
  const table = (rows: DeliveryLine[] | undefined) => ({
    query,
    rows,
    rowName,
    rowKey: (line: DeliveryLine) => `${rows?.indexOf(line)} ${rowName(line)}`,
  });
  const actions = ({ bucket, project, failed }: DeliveryLine): MenuItems => {
    const resend = (all: boolean): Promise<unknown> => api.send("POST", "admin/v1/replication/resend", { bucket, project, all });
    const done = "The versions are being queued.";
    const fill = (
      <FormDialog title={`Fill the remotes of ${bucket}`} submit="Fill" done={done} onSubmit={() => resend(true)}>
        Every version that the bucket’s rules match is sent to each remote that lacks it, replicas included.
      </FormDialog>
    );
    return [
      failed > 0 && { label: "Retry failed versions", onSelect: () => run(() => resend(false), done) },
      { label: "Fill remotes", onSelect: () => show(fill) },
    ];
  };
  return (
    <>
      <Section title="Replication">
        <Table
          label="Replication"
          {...table(query.data?.replication)}
          columns={[...COLUMNS, { header: "Failed", numeric: true, width: 28, cell: ({ failed }) => formatNumber(failed) }]}
          actions={can("cluster:write") ? actions : undefined}
          empty={{
            icon: ArrowLeftRight,
            title: "No bucket is replicated",
            text: "Add a remote, then a rule on a bucket’s Replication tab.",
          }}
        />
      </Section>
      <Section title="Events">
        <Table
          label="Events"
          {...table(query.data?.events)}
          columns={[...COLUMNS, { header: "Dropped", numeric: true, width: 28, cell: ({ dropped }) => formatNumber(dropped) }]}
          empty={{
            icon: Bell,
            title: "No bucket sends events",
            text: "Add a target, then a rule on a bucket’s Notifications tab.",
          }}
        />
      </Section>
    </>
  );
}
