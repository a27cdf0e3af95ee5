import { keepPreviousData } from "@tanstack/react-query";
import { ScrollText } from "lucide-react";
import type { ReactNode } from "react";
import { useParams } from "react-router";
import { type Api, sentence, useApi, useCan, useData, useProject, useSession } from "../api";
import { useImage } from "../images/image";
import { Links } from "../network/parts";
import {
  Button,
  Bytes,
  Code,
  downloadText,
  Empty,
  Facts,
  LoadError,
  Loaded,
  MIB,
  None,
  Notice,
  Page,
  plural,
  run,
  Section,
  Time,
  visible,
} from "../ui";
import { Missing } from "../ui/Missing";
import { useHasVolumes } from "../volumes/requests";
import { VmVolumes } from "../volumes/Volumes";
import { useVmActions } from "./actions/menu";
import { LastFailure } from "./History";
import { Interfaces } from "./Interfaces";
import { useVm, vmPath } from "./requests";
import { Ssh } from "./Ssh";
import { VmState } from "./Vms";
import { describe, imageOf, isWaiting, loginUser, taskOf, type Vm } from "./vm";

const MAIN_VERBS = ["Start", "Stop", "Retry", "Unpause", "Resume", "Confirm resize", "Unrescue", "Unlock"];

export function VmPage({ tab: Tab }: { tab: (props: { vm: Vm }) => ReactNode }): ReactNode {
  const [query, project, can, actionsOf] = [useVm(useParams().vm ?? ""), useProject(), useCan(), useVmActions()];
  const vm = query.data;
  if (!vm) return <Missing noun="VM" query={query} />;
  const url = `${project.url}/vms/${vm.id}`;
  const actions = actionsOf(vm);
  const main = actions.find(({ label }) => MAIN_VERBS.includes(label));
  return (
    <Page
      title={vm.name}
      description={vm.description !== vm.name && visible(vm.description ?? "")}
      badge={<VmState vm={vm} />}
      menu={actions.filter((action) => action !== main)}
      buttons={
        main && (
          <Button kind={main.label === "Stop" ? "secondary" : "primary"} onClick={main.onSelect}>
            {main.label}
          </Button>
        )
      }
      tabs={[
        { label: "Overview", to: url },
        { label: "Metrics", to: `${url}/metrics` },
        can("compute:write_server") && { label: "Screen", to: `${url}/screen` },
        can("compute:write_server") && { label: "Terminal", to: `${url}/terminal` },
        can("compute:write_server") && { label: "Log", to: `${url}/log` },
        { label: "History", to: `${url}/history` },
      ]}
    >
      <LoadError query={query} />
      {vm.fault && isWaiting(vm) && (
        <Notice tone="warn" title={sentence(vm.fault.message)}>
          The VM continues by itself once the volume is ready.
        </Notice>
      )}
      {vm.fault && !isWaiting(vm) && (
        <Notice tone="bad" title={sentence(vm.fault.message)}>
          {vm.hostId
            ? "Retry once the cause is fixed, or delete the VM."
            : "This VM cannot start. Delete it to free its quota, and create another."}
          {vm.fault.details && <p>{sentence(vm.fault.details)}</p>}
        </Notice>
      )}
      {!vm.fault && !taskOf(vm) && <LastFailure vm={vm} />}
      {vm.locked && <Notice title="This VM is locked">{visible(vm.locked_reason ?? "")}</Notice>}
      {vm.status === "VERIFY_RESIZE" && !taskOf(vm) && (
        <Notice tone="warn" title="Check the VM, then confirm or revert the resize">
          The larger size stays reserved until then.
        </Notice>
      )}
      <Tab key={vm.id} vm={vm} />
    </Page>
  );
}

export function Overview({ vm }: { vm: Vm }): ReactNode {
  const image = useImage(imageOf(vm));
  const hasVolumes = useHasVolumes();
  const hasNetworks = useSession().services.includes("network") && vm.hostId !== "";
  const host = vm["OS-EXT-SRV-ATTR:host"];
  return (
    <>
      <Facts
        facts={{
          Size: `${vm.flavor.original_name}, ${plural(vm.flavor.vcpus, "vCPU")}`,
          Image:
            vm.image !== "" &&
            (image.data ? <Links page="images" items={[image.data]} /> : image.isPending ? undefined : <None>Unavailable</None>),
          Memory: <Bytes value={vm.flavor.ram * MIB} />,
          "Key pair": vm.key_name,
          Storage: (vm.image ? describe(vm.flavor).slice(2) : ["Root volume", ...describe(vm.flavor).slice(3)]).join(", "),
          Created: <Time value={vm.created} />,
          Host: host !== undefined && host,
          "Availability zone": vm["OS-EXT-AZ:availability_zone"],
          Hostname: vm["OS-EXT-SRV-ATTR:hostname"],
          "Access addresses": [vm.accessIPv4, vm.accessIPv6].filter(Boolean).join(", ") || false,
          Tags: vm.tags.join(", "),
          ID: vm.id,
        }}
      />
      {hasNetworks && <Ssh vm={vm} user={loginUser(image.data)} />}
      {hasNetworks && <Interfaces vm={vm} />}
      {hasVolumes && <VmVolumes vm={vm} />}
      {Object.keys(vm.metadata).length > 0 && (
        <Section title="Metadata">
          <Facts facts={vm.metadata} />
        </Section>
      )}
    </>
  );
}

const LOG_LINES = 2000;
const FAST_POLLS = 40;

export function Log({ vm }: { vm: Vm }): ReactNode {
  const api = useApi();
  const exists = vm.hostId !== "" && vm.status !== "BUILD" && taskOf(vm) !== "deleting";
  const read = async (client: Api, length?: number): Promise<string> => {
    const { output } = await client.send<{ output: string }>("POST", `${vmPath(vm.id)}/action`, {
      "os-getConsoleOutput": { length },
    });
    // The API removes the escape character, but not the rest of a colour code or of the firmware's screen reset.
    return output.replace(/\[[01](;\d+)*m|c\[\?7l\[2J/g, "");
  };
  const log = useData(["vm log", vm.id, vm.updated], (client) => read(client, LOG_LINES), {
    enabled: exists,
    placeholderData: keepPreviousData,
    // Each read is a line in the audit log, so slow down once a boot is likely over.
    refetchInterval: ({ state }) => vm.status !== "SHUTOFF" && (state.dataUpdateCount < FAST_POLLS ? 2000 : 15_000),
  });
  if (!exists || log.data === "")
    return <Empty icon={ScrollText} title="No output" text="What the VM writes to its serial port appears here." />;
  const save = (): Promise<void> => run(async () => downloadText(await read(api), `${vm.name}.log`));
  return (
    <Section
      title="Serial console"
      description={`The last ${plural(LOG_LINES, "line")}, updated automatically.`}
      buttons={<Button onClick={save}>Download</Button>}
    >
      <Loaded query={log} height="h-[60vh]">
        {(text) => (
          <Code label="log" tail>
            {text}
          </Code>
        )}
      </Loaded>
    </Section>
  );
}
