import { AllHours, ProjectHours } from "../usage/Hours";
import { BackupPage, Backups, Schedules } from "../volumes/backups/pages";
import { Types } from "../volumes/Types";
import { VolumePage } from "../volumes/VolumePage";
import { Snapshots, Volumes } from "../volumes/Volumes";
import { CreateVm } from "./CreateVm";
import { Flavors } from "./flavors/Flavors";
import { History } from "./History";
import { Aggregates } from "./hosts/Aggregates";
import { Hosts } from "./hosts/Hosts";
import { Maintenance } from "./hosts/Maintenance";
import { KeyPairs } from "./KeyPairs";
import { Metrics } from "./Metrics";
import { Screen } from "./Screen";
import { ServerGroups } from "./ServerGroups";
import { Log, Overview, VmPage } from "./VmPage";
import { Vms } from "./Vms";

export const PAGES = {
  vms: <Vms />,
  create: <CreateVm />,
  vm: <VmPage tab={Overview} />,
  screen: <VmPage tab={Screen} />,
  terminal: <VmPage tab={({ vm }) => <Screen vm={vm} kind="terminal" />} />,
  metrics: <VmPage tab={Metrics} />,
  log: <VmPage tab={Log} />,
  history: <VmPage tab={History} />,
  groups: <ServerGroups />,
  keys: <KeyPairs />,
  projectHours: <ProjectHours />,
  hosts: <Hosts />,
  maintenance: <Maintenance />,
  aggregates: <Aggregates />,
  allHours: <AllHours />,
  flavors: <Flavors />,
  volumes: <Volumes />,
  snapshots: <Snapshots />,
  volume: <VolumePage />,
  volumeTypes: <Types />,
  backups: <Backups />,
  schedules: <Schedules />,
  backup: <BackupPage />,
};
