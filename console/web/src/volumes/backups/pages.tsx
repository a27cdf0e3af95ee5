import { Archive, CalendarClock } from "lucide-react";
import type { ReactNode } from "react";
import { useParams } from "react-router";
import { path, sentence, useApi, useCan, useProject } from "../../api";
import { byId, nameOf } from "../../api/openstack";
import { useVms } from "../../compute/requests";
import { Links } from "../../network/parts";
import {
  Amount,
  Badge,
  Button,
  Bytes,
  Confirm,
  type EmptyProps,
  Facts,
  GIB,
  LoadError,
  type MenuItems,
  Notice,
  Page,
  plural,
  Table,
  Time,
  type Tone,
  useDialog,
  visible,
} from "../../ui";
import { Missing } from "../../ui/Missing";
import { State } from "../parts";
import { send, useVolumes, WRITE } from "../requests";
import { useBackupActions } from "./actions";
import { type Backup, formatInterval, lockOf, type Schedule, type Subject, sourceOf } from "./backup";
import { NO_LOCATION, SetSchedule } from "./create";
import { SCHEDULES, useBackups, useLocations, useSchedules } from "./requests";

const CONSISTENCY: Record<string, string> = {
  frozen: "File systems were frozen",
  paused: "As after a power cut",
  stopped: "The VM was not running",
};
const SCHEDULE_STATES: Record<string, [string, Tone]> = {
  active: ["Active", "good"],
  running: ["Running", "busy"],
  error: ["Failed", "warn"],
  overdue: ["Overdue", "bad"],
};

const isOverdue = ({ status }: Schedule): boolean => status === "overdue";

function useTabs(): { label: string; to: string }[] {
  const url = `${useProject().url}/backups`;
  return [
    { label: "Backups", to: url },
    { label: "Schedules", to: `${url}/schedules` },
  ];
}

function useEmpty(empty: EmptyProps): EmptyProps {
  return useLocations().data?.length === 0 ? NO_LOCATION : empty;
}

function WithFailure({ reason, children }: { reason: string | null; children: ReactNode }): ReactNode {
  return (
    <div className="py-2">
      {children}
      {reason && <p className="wrap-anywhere whitespace-normal text-bad text-xs">{visible(sentence(reason))}</p>}
    </div>
  );
}

export function Backups(): ReactNode {
  const [backups, project, overdue] = [useBackups(), useProject(), useSchedules().data?.filter(isOverdue).length ?? 0];
  return (
    <Page title="Backups" tabs={useTabs()}>
      {overdue > 0 && (
        <Notice
          tone="bad"
          title={`${plural(overdue, "scheduled backup is", "scheduled backups are")} overdue`}
          action={<Button to={`${project.url}/backups/schedules`}>Show schedules</Button>}
        />
      )}
      <Table<Backup>
        label="Backups"
        filter
        query={backups}
        rows={backups.data}
        rowKey={({ id }) => id}
        // The backups of a VM's volumes share one name.
        rowName={(backup) => `${nameOf(backup)} of ${sourceOf(backup)}`}
        actions={useBackupActions(backups.data)}
        empty={useEmpty({
          icon: Archive,
          title: "No backups",
          text: "Choose Back up in the menu of a volume, or of a VM that boots from one.",
        })}
        columns={[
          {
            header: "Name",
            cell: (backup) => (
              <WithFailure reason={backup.fail_reason}>
                <Links page="backups" items={[backup]} />
              </WithFailure>
            ),
          },
          { header: "State", width: 32, cell: (backup) => <State item={backup} /> },
          { header: "Source", width: 36, cell: sourceOf },
          { header: "Data from", width: 44, cell: (backup) => <Time value={backup.data_timestamp} /> },
          { header: "Size", width: 24, numeric: true, cell: (backup) => <Bytes value={backup.size * GIB} /> },
          { header: "Location", width: 26, cell: (backup) => backup.container },
          !!backups.data?.some(lockOf) && {
            header: "Locked until",
            width: 44,
            cell: (backup) => <Time value={lockOf(backup)} />,
          },
        ]}
      />
    </Page>
  );
}

export function BackupPage(): ReactNode {
  const query = useBackups();
  const [backup, actions] = [byId(query.data, useParams().backup), useBackupActions(query.data)];
  if (!backup) return <Missing noun="backup" query={query} />;
  return (
    <Page
      title={nameOf(backup)}
      description={visible(backup.description ?? "")}
      badge={<State item={backup} />}
      menu={actions(backup)}
    >
      <LoadError query={query} />
      {backup.fail_reason && (
        <Notice tone="bad" title="The last operation failed">
          {visible(sentence(backup.fail_reason))}
        </Notice>
      )}
      <Facts
        facts={{
          Source: sourceOf(backup),
          "Data from": <Time value={backup.data_timestamp} />,
          Size: <Bytes value={backup.size * GIB} />,
          Kind: backup.is_incremental ? "Incremental" : "Full",
          Sent: backup.metadata["halo:bytes"] ? <Bytes value={Number(backup.metadata["halo:bytes"])} /> : null,
          Location: backup.container,
          "Locked until": <Time value={lockOf(backup)} />,
          Consistency: CONSISTENCY[backup.metadata["halo:consistency"] ?? ""] ?? null,
          ID: backup.id,
        }}
      />
    </Page>
  );
}

export function Schedules(): ReactNode {
  const [api, can, show, schedules, volumes, vms] = [useApi(), useCan(), useDialog(), useSchedules(), useVolumes(), useVms()];
  const subjectOf = ({ id, resource_type }: Schedule): Subject => ({
    kind: resource_type,
    id,
    name: nameOf(byId(volumes.data, id) ?? byId(vms.data, id) ?? { id }),
  });
  const actions = (schedule: Schedule): MenuItems => {
    if (!can(WRITE)) return [];
    const subject = subjectOf(schedule);
    const remove = (
      <Confirm
        title={`Delete the schedule of ${subject.name}?`}
        submit="Delete"
        onSubmit={() => send(api, "DELETE", SCHEDULES + path`/${schedule.id}`)}
      >
        No more backups are made. The existing ones stay until you delete them.
      </Confirm>
    );
    return [
      { label: "Edit", onSelect: () => show(<SetSchedule subject={subject} />) },
      { label: "Delete", danger: true, onSelect: () => show(remove) },
    ];
  };
  const name = (schedule: Schedule): ReactNode => (
    <WithFailure reason={schedule.fail_reason}>
      <Links page={schedule.resource_type === "server" ? "vms" : "volumes"} items={[subjectOf(schedule)]} />
    </WithFailure>
  );
  const state = ({ status }: Schedule): ReactNode => {
    const [word, tone] = SCHEDULE_STATES[status] ?? [status, "warn"];
    return <Badge tone={tone}>{word}</Badge>;
  };
  const rows = schedules.data?.toSorted((one, other) => Number(isOverdue(other)) - Number(isOverdue(one)));
  return (
    <Page title="Schedules" tabs={useTabs()}>
      <Table<Schedule>
        label="Schedules"
        filter
        query={schedules}
        rows={volumes.isPending || vms.isPending ? undefined : rows}
        rowKey={({ id }) => id}
        rowName={(schedule) => subjectOf(schedule).name}
        actions={actions}
        empty={useEmpty({
          icon: CalendarClock,
          title: "No schedules",
          text: "Choose Schedule backups in the menu of a volume, or of a VM that boots from one.",
        })}
        columns={[
          { header: "Volume or VM", cell: name },
          { header: "State", width: 28, cell: state },
          { header: "Every", width: 26, cell: (schedule) => formatInterval(schedule.interval_minutes) },
          { header: "Last backup", width: 44, cell: (schedule) => <Time value={schedule.last_backup_at} /> },
          { header: "Next backup", width: 44, cell: (schedule) => <Time value={schedule.next_backup_at} /> },
          { header: "Keep", width: 22, numeric: true, cell: (schedule) => <Amount value={schedule.keep} /> },
          { header: "Location", width: 26, cell: (schedule) => schedule.container ?? "Default" },
        ]}
      />
    </Page>
  );
}
