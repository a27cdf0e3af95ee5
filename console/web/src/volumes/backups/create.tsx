// The dialogs that back up a volume or VM, now or on a schedule.
import { Archive } from "lucide-react";
import type { ReactNode } from "react";
import { useApi, useCan } from "../../api";
import { byId } from "../../api/openstack";
import {
  Button,
  Checkbox,
  Empty,
  type EmptyProps,
  FieldRow,
  FormDialog,
  Loaded,
  type MenuItem,
  plural,
  SelectField,
  TextField,
  useDialog,
  type Values,
} from "../../ui";
import { NameFields, namesOf } from "../parts";
import { send, useHasVolumes, WRITE } from "../requests";
import { type Backup, DAY_MINUTES, formatInterval, type Location, offsetOf, type Subject, timeOf } from "./backup";
import { BACKUPS, SCHEDULES, useBackups, useLocations, useSchedules } from "./requests";

const INTERVALS = [60, 6 * 60, 12 * 60, DAY_MINUTES, 7 * DAY_MINUTES];
const CONSISTENCY = {
  volume: "A backup of an attached volume lacks what the VM has not written to disk yet.",
  server:
    "All its volumes are captured at one instant. The QEMU guest agent freezes its file systems for that; without the agent, the VM pauses briefly.",
};

export const NO_LOCATION: EmptyProps = {
  icon: Archive,
  title: "No backup location",
  text: (
    <>
      Backups go to a bucket, best at another site. An administrator adds one with{" "}
      <code className="font-mono text-xs">halo admin backup-location add NAME --bucket BUCKET</code>.
    </>
  ),
  action: <Button to="/manual/volume-backups">Read the manual</Button>,
};

export function useNewBackupActions(): (subject: Subject) => MenuItem[] {
  const [can, show, hasVolumes] = [useCan(), useDialog(), useHasVolumes()];
  return (subject) => {
    if (!hasVolumes || !can(WRITE)) return [];
    return [
      { label: "Back up", onSelect: () => show(<BackUp subject={subject} />) },
      { label: "Schedule backups", onSelect: () => show(<SetSchedule subject={subject} />) },
    ];
  };
}

function describe({ name, is_remote, encrypted, lock_days }: Location): string {
  const traits = [
    is_remote ? "remote" : "in this cluster",
    encrypted && "encrypted",
    lock_days && `locked for at least ${plural(lock_days, "day")}`,
  ];
  return `${name} (${traits.filter(Boolean).join(", ")})`;
}

/** Adds the choice of a location to the fields, or replaces them if there is none. */
function WithLocation({ chosen, children }: { chosen?: string | null; children: ReactNode }): ReactNode {
  const fields = (all: Location[]): ReactNode => {
    if (!all[0]) return <Empty {...NO_LOCATION} />;
    const options = [
      { value: "", label: `Default: ${describe(all[0])}` },
      ...all.map((location) => ({ value: location.name, label: describe(location) })),
    ];
    // Falling back to the default would send the data elsewhere unnoticed.
    if (chosen && !all.some(({ name }) => name === chosen))
      options.push({ value: chosen, label: `${chosen} (no longer available)` });
    return (
      <>
        {children}
        <SelectField label="Location" name="location" options={options} defaultValue={chosen ?? ""} />
      </>
    );
  };
  return <Loaded query={useLocations()}>{fields}</Loaded>;
}

function BackUp({ subject: { kind, id, name } }: { subject: Subject }): ReactNode {
  const [api, locations, backups] = [useApi(), useLocations(), useBackups()];
  const isEarlier = ({ volume_id, metadata, status }: Backup): boolean =>
    [volume_id, metadata["halo:server_id"]].includes(id) && ["available", "restoring"].includes(status);
  const create = async (values: Values): Promise<unknown> => {
    const fields = {
      ...namesOf(values),
      container: values.text("location") || undefined,
      incremental: values.has("incremental"),
    };
    if (kind === "volume") return send(api, "POST", BACKUPS, { backup: { ...fields, volume_id: id, force: true } });
    const { server_backup } = await api.json<{ server_backup: { backups: Backup[] } }>("POST", "volume/v3/server-backups", {
      json: { server_backup: { ...fields, server_id: id } },
    });
    const failure = server_backup.backups[0]?.fail_reason;
    if (failure) throw new Error(failure);
  };
  return (
    <FormDialog
      title={`Back up ${name}`}
      description={CONSISTENCY[kind]}
      submit="Back up"
      done="The backup appears under Backups."
      disabled={!locations.data?.length || backups.isPending}
      onSubmit={create}
    >
      <WithLocation>
        <NameFields name={`${name}-${new Date().toISOString().slice(0, 10)}`} />
        {backups.data?.some(isEarlier) && (
          <Checkbox
            label="Incremental"
            name="incremental"
            hint="Sends only the changed blocks, where that is possible."
            defaultChecked
          />
        )}
      </WithLocation>
    </FormDialog>
  );
}

export function SetSchedule({ subject: { kind, id, name } }: { subject: Subject }): ReactNode {
  const [api, locations, schedules] = [useApi(), useLocations(), useSchedules()];
  // Cached settings could lower the number to keep, and so delete backups.
  const data = schedules.isFetchedAfterMount && !schedules.error ? schedules.data : undefined;
  const old = byId(data, id);
  const interval = old?.interval_minutes ?? DAY_MINUTES;
  const options = [...new Set([...INTERVALS, interval])].map((minutes) => ({
    value: String(minutes),
    label: formatInterval(minutes),
  }));
  const save = (values: Values): Promise<unknown> => {
    const interval_minutes = values.number("interval") ?? interval;
    const backup_schedule = {
      [`${kind}_id`]: id,
      container: values.text("location") || undefined,
      interval_minutes,
      offset_minutes: offsetOf(values.text("time"), interval_minutes, old?.offset_minutes),
      keep: values.number("keep"),
    };
    return send(api, "POST", SCHEDULES, { backup_schedule });
  };
  return (
    <FormDialog
      title={`Schedule backups of ${name}`}
      description={CONSISTENCY[kind]}
      submit="Save"
      done={old ? undefined : "The first backup starts shortly. It appears under Backups."}
      disabled={!locations.data?.length || !data}
      onSubmit={save}
    >
      <Loaded query={{ data, error: schedules.error, refetch: schedules.refetch }}>
        {() => (
          <WithLocation chosen={old?.container}>
            <FieldRow>
              <SelectField label="Every" name="interval" options={options} defaultValue={interval} />
              <TextField
                label="Time in UTC"
                name="time"
                type="time"
                hint="If empty, Halo chooses one."
                defaultValue={old && timeOf(old.offset_minutes)}
              />
            </FieldRow>
            <TextField
              label="Backups to keep"
              name="keep"
              type="number"
              required
              min={1}
              max={1000}
              defaultValue={old?.keep ?? 7}
              hint="The schedule deletes its older backups. The quota needs room for one more than this, for each volume."
            />
          </WithLocation>
        )}
      </Loaded>
    </FormDialog>
  );
}
