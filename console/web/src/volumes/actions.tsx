import type { ReactElement } from "react";
import { useNavigate } from "react-router";
import { useCan, useProject } from "../api";
import { nameOf } from "../api/openstack";
import type { Vm } from "../compute/vm";
import { type MenuItem, type MenuItems, useDialog } from "../ui";
import { Attach, canPlug, Detach } from "./attachments";
import { useNewBackupActions } from "./backups/create";
import { Clone, CreateSnapshot, Delete, Edit, Extend, Retype, SaveAsImage } from "./dialogs";
import { useTypes, WRITE } from "./requests";
import { isAvailable, isDeletable, type Volume } from "./volume";

export function isRootOf(vm: Vm, volume: Volume): boolean {
  return !vm.image && vm["os-extended-volumes:volumes_attached"]?.[0]?.id === volume.id;
}

/** `vm` is the one that the volume is attached to. */
export function useVolumeActions(): (volume: Volume, vm?: Vm) => MenuItems {
  const [can, show, navigate, project] = [useCan(), useDialog(), useNavigate(), useProject()];
  const [backUp, types] = [useNewBackupActions(), useTypes()];
  const opens = (label: string, dialog: ReactElement): MenuItem => ({ label, onSelect: () => show(dialog) });
  return (volume, vm) => {
    if (!can(WRITE) || volume.status === "deleting") return [];
    const [isFree, isInUse] = [isAvailable(volume), volume.status === "in-use"];
    const isReady = isFree || isInUse;
    return [
      isFree && opens("Attach", <Attach volume={volume} />),
      isInUse && vm && canPlug(vm) && !isRootOf(vm, volume) && opens("Detach", <Detach volume={volume} vm={vm} />),
      isFree &&
        volume.bootable === "true" && {
          label: "Create VM",
          onSelect: () => navigate(`${project.url}/vms/new?source=${volume.id}`),
        },
      isReady && opens("Snapshot", <CreateSnapshot volume={volume} />),
      ...(isReady ? backUp({ kind: "volume", id: volume.id, name: nameOf(volume) }) : []),
      isReady && opens("Clone", <Clone source={volume} />),
      isReady && opens("Extend", <Extend volume={volume} />),
      isReady && types.some(({ name }) => name !== volume.volume_type) && opens("Change type", <Retype volume={volume} />),
      isReady && opens("Save as image", <SaveAsImage volume={volume} />),
      opens("Edit", <Edit volume={volume} />),
      isDeletable(volume) && { ...opens("Delete", <Delete volume={volume} />), danger: true },
    ];
  };
}
