import { Camera } from "lucide-react";
import type { ReactNode } from "react";
import { useNavigate } from "react-router";
import { useApi, useCan, useProject } from "../api";
import { byId, nameOf } from "../api/openstack";
import { Links } from "../network/parts";
import { Confirm, FormDialog, type MenuItems, Table, useDialog } from "../ui";
import { Clone } from "./dialogs";
import { CREATED, NameFields, namesOf, STATE_AND_SIZE } from "./parts";
import { send, snapshotPath, useSnapshots, useVolumes, WRITE } from "./requests";
import { isAvailable, isDeletable, type Snapshot, type Volume } from "./volume";

/** Those of one volume, or all of the project. */
export function SnapshotTable({ volume }: { volume?: Volume }): ReactNode {
  const [api, can, show, navigate, project] = [useApi(), useCan(), useDialog(), useNavigate(), useProject()];
  const [snapshots, volumes] = [useSnapshots(), useVolumes()];
  const actions = (snapshot: Snapshot): MenuItems => {
    if (!can(WRITE) || snapshot.status === "deleting") return [];
    const [url, name] = [snapshotPath(snapshot.id), nameOf(snapshot)];
    const boots = isAvailable(snapshot) && byId(volumes.data, snapshot.volume_id)?.bootable === "true";
    const edit = (
      <FormDialog
        title={`Edit ${name}`}
        submit="Save"
        onSubmit={(values) => send(api, "PUT", url, { snapshot: namesOf(values) })}
      >
        <NameFields {...snapshot} />
      </FormDialog>
    );
    const remove = (
      <Confirm title={`Delete ${name}?`} submit="Delete" name={name} onSubmit={() => send(api, "DELETE", url)}>
        The snapshot is lost. Its volume, and volumes that were created from it, keep their data.
      </Confirm>
    );
    return [
      isAvailable(snapshot) && { label: "Create volume", onSelect: () => show(<Clone source={snapshot} />) },
      boots && { label: "Create VM", onSelect: () => navigate(`${project.url}/vms/new?source=${snapshot.id}`) },
      { label: "Edit", onSelect: () => show(edit) },
      isDeletable(snapshot) && { label: "Delete", danger: true, onSelect: () => show(remove) },
    ];
  };
  return (
    <Table<Snapshot>
      label="Snapshots"
      filter={!volume}
      query={snapshots}
      rows={volumes.isPending ? undefined : snapshots.data?.filter(({ volume_id }) => !volume || volume_id === volume.id)}
      rowKey={({ id }) => id}
      rowName={nameOf}
      actions={actions}
      empty={{ icon: Camera, title: "No snapshots", text: "A snapshot keeps a volume's data as it was at one moment." }}
      columns={[
        { header: "Name", cell: nameOf },
        ...STATE_AND_SIZE,
        !volume && {
          header: "Volume",
          cell: ({ volume_id }) => <Links page="volumes" items={[byId(volumes.data, volume_id)]} />,
        },
        CREATED,
      ]}
    />
  );
}
