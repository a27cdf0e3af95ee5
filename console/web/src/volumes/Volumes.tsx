import { HardDrive } from "lucide-react";
import type { ReactNode } from "react";
import { useCan, useProject } from "../api";
import { byId, nameOf } from "../api/openstack";
import { CreateButton } from "../compute/parts";
import { useVms } from "../compute/requests";
import { type Vm, volumesOf } from "../compute/vm";
import { Links } from "../network/parts";
import { Button, type Column, Page, Section, Table, useDialog } from "../ui";
import { isRootOf, useVolumeActions } from "./actions";
import { Attach, canPlug } from "./attachments";
import { CreateVolume } from "./dialogs";
import { CREATED, STATE_AND_SIZE } from "./parts";
import { useVolumes, WRITE } from "./requests";
import { SnapshotTable } from "./Snapshots";
import type { Volume } from "./volume";

const EMPTY = {
  icon: HardDrive,
  title: "No volumes",
  text: "A volume is a disk in the cluster. It survives the loss of its VM's host.",
};
const COLUMNS: Column<Volume>[] = [
  { header: "Name", cell: (volume) => <Links page="volumes" items={[volume]} /> },
  ...STATE_AND_SIZE,
];

function useTabs(): { label: string; to: string }[] {
  const url = `${useProject().url}/volumes`;
  return [
    { label: "Volumes", to: url },
    { label: "Snapshots", to: `${url}/snapshots` },
  ];
}

export function Volumes(): ReactNode {
  const [volumes, vms, actions] = [useVolumes(), useVms(), useVolumeActions()];
  const vmOf = (volume: Volume): Vm | undefined => byId(vms.data, volume.attachments[0]?.server_id);
  return (
    <Page
      title="Volumes"
      tabs={useTabs()}
      buttons={
        <CreateButton action={WRITE} dialog={<CreateVolume />}>
          Create volume
        </CreateButton>
      }
    >
      <Table<Volume>
        label="Volumes"
        filter
        query={volumes}
        rows={vms.isPending ? undefined : volumes.data}
        rowKey={({ id }) => id}
        rowName={nameOf}
        actions={(volume) => actions(volume, vmOf(volume))}
        empty={EMPTY}
        columns={[
          ...COLUMNS,
          { header: "Attached to", cell: (volume) => <Links page="vms" items={[vmOf(volume)]} /> },
          { header: "Bootable", width: 26, cell: (volume) => (volume.bootable === "true" ? "Yes" : "No") },
          CREATED,
        ]}
      />
    </Page>
  );
}

export function Snapshots(): ReactNode {
  return (
    <Page title="Snapshots" tabs={useTabs()}>
      <SnapshotTable />
    </Page>
  );
}

/** The section on a VM's page. */
export function VmVolumes({ vm }: { vm: Vm }): ReactNode {
  const [volumes, actions, can, show] = [useVolumes(), useVolumeActions(), useCan(), useDialog()];
  const attached = volumesOf(vm);
  return (
    <Section
      title="Volumes"
      buttons={can(WRITE) && canPlug(vm) && <Button onClick={() => show(<Attach vm={vm} />)}>Attach volume</Button>}
    >
      <Table<Volume>
        label="Volumes"
        query={volumes}
        // The VM is reloaded less often than a volume that is being detached.
        rows={volumes.data?.filter(({ id, status }) => byId(attached, id) && status !== "available")}
        rowKey={({ id }) => id}
        rowName={nameOf}
        actions={(volume) => actions(volume, vm)}
        empty={EMPTY}
        columns={[
          ...COLUMNS,
          { header: "Root disk", width: 30, cell: (volume) => (isRootOf(vm, volume) ? "Yes" : "No") },
          {
            header: "Deleted with the VM",
            width: 48,
            cell: ({ id }) => (byId(attached, id)?.delete_on_termination ? "Yes" : "No"),
          },
        ]}
      />
    </Section>
  );
}
