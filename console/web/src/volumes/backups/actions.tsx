// A backup's menu and its dialogs.
import { type ReactNode, useState } from "react";
import { useNavigate } from "react-router";
import { useApi, useCan, useProject, useSession } from "../../api";
import { byId, nameOf, optionOf } from "../../api/openstack";
import { COMPUTE, send as sendToCompute, useFlavors } from "../../compute/requests";
import { GroupsField } from "../../network/Groups";
import { NO_TOPOLOGY, useTopology } from "../../network/requests";
import { vmNetworks } from "../../network/topology";
import {
  Checkbox,
  Confirm,
  Disclosure,
  FormDialog,
  LoadError,
  Loaded,
  type MenuItems,
  Notice,
  plural,
  SelectField,
  TextField,
  Time,
  useDialog,
  type Values,
  visible,
} from "../../ui";
import { send, useVolumes, WRITE } from "../requests";
import { isAvailable, isDeletable } from "../volume";
import { type Backup, canOverwrite, lockOf, partsOf, sourceOf } from "./backup";
import { backupPath } from "./requests";

const UNCHANGED = { value: "", label: "As in the backup" };

export function useBackupActions(all: Backup[] = []): (backup: Backup) => MenuItems {
  const [can, show, { services }] = [useCan(), useDialog(), useSession()];
  const createsVms = services.includes("compute") && can("compute:write_server");
  return (backup) => {
    if (!can(WRITE)) return [];
    const parts = partsOf(backup, all);
    const hasVm = createsVms && "halo:server_id" in backup.metadata && parts.every(isAvailable);
    return [
      hasVm && { label: "Restore VM", onSelect: () => show(<RestoreVm backup={backup} />) },
      isAvailable(backup) && { label: "Restore to a new volume", onSelect: () => show(<Restore backup={backup} />) },
      isAvailable(backup) && { label: "Restore to an existing volume", onSelect: () => show(<Overwrite backup={backup} />) },
      isDeletable(backup) && { label: "Delete", danger: true, onSelect: () => show(<Delete backup={backup} parts={parts} />) },
    ];
  };
}

function Content({ backup }: { backup: Backup }): ReactNode {
  return (
    <>
      The backup has the data of {visible(sourceOf(backup))} from <Time value={backup.data_timestamp} />.
    </>
  );
}

function Restore({ backup }: { backup: Backup }): ReactNode {
  const [api, project, navigate] = [useApi(), useProject(), useNavigate()];
  const restore = async (values: Values): Promise<void> => {
    const json = { restore: { name: values.text("name").trim() } };
    const created = await api.json<{ restore: { volume_id: string } }>("POST", `${backupPath(backup.id)}/restore`, { json });
    await navigate(`${project.url}/volumes/${created.restore.volume_id}`);
  };
  const name = `${backup.metadata["halo:volume_name"] || "volume"}-restored`;
  return (
    <FormDialog title={`Restore ${nameOf(backup)}`} description={<Content backup={backup} />} submit="Restore" onSubmit={restore}>
      <TextField label="Volume name" name="name" required maxLength={255} defaultValue={name} />
    </FormDialog>
  );
}

function Overwrite({ backup }: { backup: Backup }): ReactNode {
  const [api, project, navigate, volumes] = [useApi(), useProject(), useNavigate(), useVolumes()];
  const [id, setId] = useState(backup.volume_id);
  const targets = volumes.data?.filter((volume) => canOverwrite(backup, volume)) ?? [];
  const target = byId(targets, id);
  // Restored volumes often have the name of their original.
  const options = targets.map((volume) => ({ value: volume.id, label: `${nameOf(volume)} (${volume.id.slice(0, 8)})` }));
  const restore = async (): Promise<void> => {
    await send(api, "POST", `${backupPath(backup.id)}/restore`, { restore: { volume_id: id } });
    await navigate(`${project.url}/volumes/${id}`);
  };
  return (
    <Confirm
      title={`Restore ${nameOf(backup)}?`}
      description={<Content backup={backup} />}
      submit="Overwrite"
      name={target && nameOf(target)}
      disabled={!target}
      onSubmit={restore}
    >
      <Loaded query={volumes} height="h-15.5">
        {() => (
          <SelectField
            label="Volume"
            hint={`It must be detached and writable, and have at least ${backup.size} GiB.`}
            options={[{ value: "", label: "Choose a volume" }, ...options]}
            value={target?.id ?? ""}
            onChange={(event) => setId(event.target.value)}
          />
        )}
      </Loaded>
      <p>The volume's current data is lost. A restore that fails changes no data.</p>
    </Confirm>
  );
}

function RestoreVm({ backup }: { backup: Backup }): ReactNode {
  const [api, project, navigate, flavors, query] = [useApi(), useProject(), useNavigate(), useFlavors(), useTopology()];
  const [topology, name] = [query.data ?? NO_TOPOLOGY, backup.metadata["halo:server_name"]];
  const submit = async (values: Values): Promise<void> => {
    const network = values.text("network");
    const restore = {
      backup_id: backup.id,
      name: values.text("name").trim(),
      flavorRef: values.text("flavor") || undefined,
      networks: network === "none" ? network : network ? [{ uuid: network }] : undefined,
      security_groups: values.has("groups") ? values.list("groups").map((name) => ({ name })) : undefined,
    };
    const { server } = await sendToCompute<{ server: { id: string } }>(api, "POST", `${COMPUTE}/os-server-restores`, { restore });
    await navigate(`${project.url}/vms/${server.id}`);
  };
  const description = (
    <>
      Creates a new VM with all volumes as they were on <Time value={backup.data_timestamp} />. The original VM is not changed.
    </>
  );
  return (
    <FormDialog title={`Restore ${name}`} description={description} submit="Restore VM" onSubmit={submit}>
      <LoadError query={flavors.error ? flavors : query} />
      <TextField label="Name" name="name" required maxLength={255} defaultValue={`${name}-restored`} />
      <SelectField label="Size" name="flavor" options={[UNCHANGED, ...(flavors.data ?? []).map(optionOf)]} />
      <SelectField
        label="Network"
        name="network"
        options={[UNCHANGED, ...vmNetworks(topology).map(optionOf), { value: "none", label: "None" }]}
      />
      {topology.groups.length > 0 && (
        <Disclosure label="Use other security groups">
          <GroupsField groups={topology.groups} isChosen={() => false} />
        </Disclosure>
      )}
    </FormDialog>
  );
}

function Delete({ backup, parts }: { backup: Backup; parts: Backup[] }): ReactNode {
  const [api, project, navigate] = [useApi(), useProject(), useNavigate()];
  const others = parts.filter((part) => part.id !== backup.id && isDeletable(part));
  const remove = async (values: Values): Promise<void> => {
    for (const { id } of [backup, ...(values.has("others") ? others : [])])
      await api.send("DELETE", backupPath(id)).catch((failure: { status?: number }) => {
        // An earlier submission may have deleted this part before it failed on another.
        if (failure.status !== 404) throw failure;
      });
    if (location.pathname.includes(backup.id)) await navigate(`${project.url}/backups`);
  };
  return (
    <Confirm
      title={`Delete ${nameOf(backup)}?`}
      description={<Content backup={backup} />}
      submit="Delete"
      name={nameOf(backup)}
      onSubmit={remove}
    >
      <p>The backup is lost. Earlier and later backups stay complete, incremental ones too.</p>
      {isAvailable(backup) && lockOf(backup) && (
        <Notice tone="warn">
          Its data is locked until <Time value={lockOf(backup)} />.
        </Notice>
      )}
      {parts.length > 1 && <p className="font-medium">Without it, the VM cannot be restored to that time.</p>}
      {others.length > 0 && (
        <Checkbox label={`Also delete this backup of the VM's ${plural(others.length, "other volume")}`} name="others" />
      )}
    </Confirm>
  );
}
