import { useApi, useCan } from "../../api";
import type { HostView } from "../../api/admin.generated";
import { Confirm, FormDialog, type MenuItems, run, useDialog, type Values } from "../../ui";
import { Evacuate } from "../actions/admin";
import { ReasonField } from "../parts";
import { COMPUTE, send } from "../requests";
import { hostOf, type Vm } from "../vm";
import { Drain } from "./moves";

/** The last microversion that addresses a service by its host's name. */
const BY_NAME = "2.52";

export function useHostActions(allVms: Vm[] = []): (host: HostView) => MenuItems {
  const [api, can, show] = [useApi(), useCan(), useDialog()];
  return ({ name, disabled, forced_down, draining, features }) => {
    if (!can("compute:write_host")) return [];
    const update = (action: string, fields?: object): Promise<unknown> =>
      send(api, "PUT", `${COMPUTE}/os-services/${action}`, { host: name, binary: "nova-compute", ...fields }, BY_NAME);
    const disable = (values: Values): Promise<unknown> =>
      values.text("reason") ? update("disable-log-reason", { disabled_reason: values.text("reason") }) : update("disable");
    const disabling = (
      <FormDialog
        title={`Disable ${name}`}
        description="It gets no new VMs. Its VMs keep running."
        submit="Disable"
        onSubmit={disable}
      >
        <ReasonField />
      </FormDialog>
    );
    const forcing = (
      <Confirm title={`Force ${name} down?`} submit="Force down" onSubmit={() => update("force-down", { forced_down: true })}>
        This declares that the host is off, so that its VMs can be evacuated. It does not switch the host off: do that first.
      </Confirm>
    );
    const vms = allVms.filter((vm) => hostOf(vm) === name);
    return [
      disabled
        ? { label: "Enable", onSelect: () => run(() => update("enable")) }
        : { label: "Disable", onSelect: () => show(disabling) },
      features.includes("migration") &&
        !draining &&
        !forced_down && { label: "Drain", onSelect: () => show(<Drain host={name} />) },
      forced_down
        ? { label: "Clear forced down", onSelect: () => run(() => update("force-down", { forced_down: false })) }
        : { label: "Force down", danger: true, onSelect: () => show(forcing) },
      forced_down &&
        vms.length > 0 && { label: "Evacuate", danger: true, onSelect: () => show(<Evacuate host={name} vms={vms} />) },
    ];
  };
}
