// Attaching and detaching go through the Compute API.
import type { ReactNode } from "react";
import { path, useApi } from "../api";
import { nameOf, optionOf } from "../api/openstack";
import { send, useVms, vmPath } from "../compute/requests";
import { taskOf, type Vm } from "../compute/vm";
import { Checkbox, Confirm, FormDialog, Loaded, SelectField, type Values } from "../ui";
import { useVolumes } from "./requests";
import { isAvailable, type Volume } from "./volume";

export const canPlug = (vm: Vm): boolean => ["ACTIVE", "SHUTOFF"].includes(vm.status) && !taskOf(vm) && !vm.locked;

export function DeleteWithVm(): ReactNode {
  return <Checkbox label="Delete the volume with the VM" name="delete" />;
}

/** Takes a volume and asks for the VM, or the other way round. */
export function Attach({ volume, vm }: { volume?: Volume; vm?: Vm }): ReactNode {
  const [api, vms, volumes] = [useApi(), useVms(), useVolumes()];
  const options = (vm ? volumes.data?.filter(isAvailable) : vms.data?.filter(canPlug))?.map(optionOf) ?? [];
  const none = vm ? "No volume is available. Create one under Volumes." : "No VM can take a volume now.";
  const attach = (values: Values): Promise<unknown> =>
    send(api, "POST", `${vmPath(vm?.id ?? values.text("other"))}/os-volume_attachments`, {
      volumeAttachment: { volumeId: volume?.id ?? values.text("other"), delete_on_termination: values.has("delete") },
    });
  return (
    <FormDialog
      title={`Attach ${volume ? nameOf(volume) : "volume"}`}
      submit="Attach"
      disabled={options.length === 0}
      onSubmit={attach}
    >
      <Loaded<unknown> query={vm ? volumes : vms} height="h-15.5">
        {() => <SelectField label={vm ? "Volume" : "VM"} name="other" options={options} hint={options.length === 0 && none} />}
      </Loaded>
      <DeleteWithVm />
    </FormDialog>
  );
}

export function Detach({ volume, vm }: { volume: Volume; vm: Vm }): ReactNode {
  const api = useApi();
  const url = vmPath(vm.id) + path`/os-volume_attachments/${volume.id}`;
  return (
    <Confirm title={`Detach ${nameOf(volume)} from ${vm.name}?`} submit="Detach" onSubmit={() => send(api, "DELETE", url)}>
      Unmount it in the VM first, or data that the VM has not written to it yet is lost.
    </Confirm>
  );
}
