import type { ReactNode } from "react";
import { useNavigate } from "react-router";
import { useApi, useCan, useProject } from "../../api";
import { Confirm, type MenuItem, plural, run, useDialog } from "../../ui";
import { useNewBackupActions } from "../../volumes/backups/create";
import { act, vmPath } from "../requests";
import { taskOf, type Verb, type Vm, verbsOf, volumesOf } from "../vm";
import { useAdminActions } from "./admin";
import { Edit, Lock } from "./attributes";
import { Rebuild, Rescue, Resize, Snapshot } from "./disks";

type Action = { body: object; warning?: string; danger?: boolean } | { dialog: (props: { vm: Vm }) => ReactNode };

const ACTIONS: Record<Verb, Action> = {
  Start: { body: { "os-start": null } },
  Stop: {
    body: { "os-stop": null },
    warning: "The VM shuts down. It keeps its disk and addresses, and still counts against the quota.",
  },
  Reboot: { body: { reboot: { type: "SOFT" } }, warning: "The VM shuts down and starts again." },
  Reset: {
    body: { reboot: { type: "HARD" } },
    warning: "The VM restarts without shutting down. Data that it has not written to disk is lost.",
    danger: true,
  },
  Retry: { body: { reboot: { type: "HARD" } } },
  Pause: { body: { pause: null }, warning: "The VM freezes in its host's memory until you unpause it." },
  Unpause: { body: { unpause: null } },
  Suspend: {
    body: { suspend: null },
    warning: "The VM's memory is saved to its host's disk, and the VM stops until you resume it.",
  },
  Resume: { body: { resume: null } },
  Snapshot: { dialog: Snapshot },
  Resize: { dialog: Resize },
  "Confirm resize": { body: { confirmResize: null } },
  "Revert resize": {
    body: { revertResize: null },
    warning: "The VM goes back to its previous size. A disk that grew loses what was written to it since the resize.",
    danger: true,
  },
  Rebuild: { dialog: Rebuild },
  Rescue: { dialog: Rescue },
  Unrescue: { body: { unrescue: null }, warning: "The VM restarts from its own disk. The rescue disk is deleted." },
  Shelve: {
    body: { shelve: null },
    warning: "The VM shuts down and leaves its host. It keeps its disks and addresses, and still counts against the quota.",
  },
  Unshelve: { body: { unshelve: null } },
  Edit: { dialog: Edit },
  Lock: { dialog: Lock },
  Unlock: { body: { unlock: null } },
};

export function useVmActions(): (vm: Vm) => MenuItem[] {
  const [api, can, show, adminActions, backUp] = [useApi(), useCan(), useDialog(), useAdminActions(), useNewBackupActions()];
  return (vm) => {
    if (!can("compute:write_server") || taskOf(vm) === "deleting") return [];
    const select = (verb: Verb): unknown => {
      const action = ACTIONS[verb];
      if ("dialog" in action) return show(<action.dialog vm={vm} />);
      const submit = (): Promise<unknown> => act(api, vm, action.body);
      if (!action.warning) return run(submit);
      return show(
        <Confirm title={`${verb.split(" ")[0]} ${vm.name}?`} submit={verb} danger={!!action.danger} onSubmit={submit}>
          {action.warning}
        </Confirm>,
      );
    };
    return [
      ...verbsOf(vm).map((verb) => ({ label: verb, onSelect: () => select(verb) })),
      ...(vm.image || vm.status === "BUILD" ? [] : backUp({ kind: "server", id: vm.id, name: vm.name })),
      ...adminActions(vm),
      ...(vm.locked ? [] : [{ label: "Delete", danger: true, onSelect: () => show(<Delete vm={vm} />) }]),
    ];
  };
}

function Delete({ vm }: { vm: Vm }): ReactNode {
  const [api, project, navigate] = [useApi(), useProject(), useNavigate()];
  const deleted = volumesOf(vm).filter((volume) => volume.delete_on_termination).length;
  const kept = volumesOf(vm).length - deleted;
  const remove = async (): Promise<void> => {
    await api.send("DELETE", vmPath(vm.id));
    if (location.pathname.includes(vm.id)) await navigate(`${project.url}/vms`);
  };
  return (
    <Confirm title={`Delete ${vm.name}?`} submit="Delete" name={vm.name} onSubmit={remove}>
      <p>The VM and all data on its local disks are lost. The project keeps its floating IPs and snapshots.</p>
      {deleted > 0 && <p className="font-medium">This also deletes {plural(deleted, "volume")}.</p>}
      {kept > 0 && <p>{plural(kept, "volume is", "volumes are")} detached and kept.</p>}
    </Confirm>
  );
}
