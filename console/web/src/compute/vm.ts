// Decisions about VMs, without requests.
import type { Image } from "../images/image";
import type { Tone } from "../ui";
import { formatMib, GIB, plural } from "../ui";

export interface Size {
  vcpus: number;
  /** MiB. */
  ram: number;
  /** GiB; 0 is the size of the image. */
  disk: number;
  /** GiB. A VM's copy of its flavor has the short name. */
  ephemeral?: number;
  "OS-FLV-EXT-DATA:ephemeral"?: number;
  /** MiB. */
  swap?: number;
}

export interface Flavor extends Size {
  id: string;
  name: string;
  description: string | null;
  extra_specs: Record<string, string>;
  "os-flavor-access:is_public": boolean;
}

interface AttachedVolume {
  id: string;
  delete_on_termination: boolean;
}

export interface Vm {
  id: string;
  name: string;
  description: string | null;
  status: string;
  tenant_id: string;
  created: string;
  updated: string;
  /** Empty without a host. */
  hostId: string;
  /** Empty if the VM boots from a volume. */
  image: { id: string } | "";
  "os-extended-volumes:volumes_attached"?: AttachedVolume[];
  flavor: Size & { original_name: string };
  key_name: string | null;
  addresses: Record<string, { addr: string; "OS-EXT-IPS:type": "fixed" | "floating" }[]>;
  accessIPv4: string;
  accessIPv6: string;
  metadata: Record<string, string>;
  tags: string[];
  locked: boolean;
  locked_reason: string | null;
  fault?: { code?: number; message: string; details?: string };
  "OS-EXT-AZ:availability_zone": string;
  "OS-EXT-SRV-ATTR:hostname": string;
  "OS-EXT-STS:power_state": number;
  "OS-EXT-STS:task_state": string | null;
  /** These two are for administrators only. */
  "OS-EXT-SRV-ATTR:host"?: string | null;
  host_status?: string;
}

/** A limit of -1 is none. */
export type Quota = Record<
  "instances" | "cores" | "ram" | "server_groups" | "server_group_members" | "key_pairs" | "metadata_items",
  { in_use: number; limit: number }
>;

const STATES: Record<string, [string, Tone]> = {
  ACTIVE: ["Running", "good"],
  SHUTOFF: ["Stopped", "neutral"],
  PAUSED: ["Paused", "neutral"],
  SUSPENDED: ["Suspended", "neutral"],
  SHELVED: ["Shelved", "neutral"],
  SHELVED_OFFLOADED: ["Shelved", "neutral"],
  RESCUE: ["In rescue", "warn"],
  VERIFY_RESIZE: ["Resized", "warn"],
  ERROR: ["Failed", "bad"],
  BUILD: ["Creating", "busy"],
  "powering-on": ["Starting", "busy"],
  "powering-off": ["Stopping", "busy"],
  rebooting: ["Rebooting", "busy"],
  rebooting_hard: ["Resetting", "busy"],
  pausing: ["Pausing", "busy"],
  unpausing: ["Unpausing", "busy"],
  suspending: ["Suspending", "busy"],
  resuming: ["Resuming", "busy"],
  image_snapshot: ["Snapshot", "busy"],
  rebuilding: ["Rebuilding", "busy"],
  resize_migrating: ["Resizing", "busy"],
  resize_confirming: ["Confirming", "busy"],
  resize_reverting: ["Reverting", "busy"],
  rescuing: ["Rescuing", "busy"],
  unrescuing: ["Unrescuing", "busy"],
  migrating: ["Migrating", "busy"],
  shelving: ["Shelving", "busy"],
  unshelving: ["Unshelving", "busy"],
  deleting: ["Deleting", "busy"],
};

export const taskOf = (vm: Vm): string => vm["OS-EXT-STS:task_state"] ?? "";
export const hostOf = (vm: Vm): string => vm["OS-EXT-SRV-ATTR:host"] ?? "";
export const imageOf = (vm: Vm): string => (vm.image ? vm.image.id : "");
export const volumesOf = (vm: Vm): AttachedVolume[] => vm["os-extended-volumes:volumes_attached"] ?? [];
/** The VM waits for a volume, and its fault says why. */
export const isWaiting = (vm: Vm): boolean => vm.fault?.code === 503 && vm.status !== "ERROR";
export const isHostDown = (vm: Vm): boolean => vm.host_status === "UNKNOWN" || vm.host_status === "DOWN";
export const ephemeralOf = (size: Size): number => size.ephemeral ?? size["OS-FLV-EXT-DATA:ephemeral"] ?? 0;

export function stateOf(vm: Vm): [word: string, tone: Tone] {
  if (isHostDown(vm)) return ["Host down", "warn"];
  if (isWaiting(vm) && vm.status !== "BUILD") return ["Waiting", "warn"];
  return STATES[taskOf(vm)] ?? STATES[vm.status] ?? [vm.status, "neutral"];
}

const VERBS = {
  ACTIVE: ["Stop", "Reboot", "Reset", "Pause", "Suspend", "Snapshot", "Resize", "Rebuild", "Rescue", "Shelve"],
  SHUTOFF: ["Start", "Snapshot", "Resize", "Rebuild", "Rescue", "Shelve"],
  PAUSED: ["Unpause", "Reset", "Snapshot"],
  SUSPENDED: ["Resume", "Reset", "Snapshot"],
  VERIFY_RESIZE: ["Confirm resize", "Revert resize"],
  RESCUE: ["Unrescue"],
  SHELVED: ["Unshelve"],
  SHELVED_OFFLOADED: ["Unshelve"],
  ERROR: ["Retry", "Rebuild", "Rescue"],
} as const;

export type Verb = (typeof VERBS)[keyof typeof VERBS][number] | "Edit" | "Lock" | "Unlock";

/** What the API accepts in the VM's state; the most likely one is first. An administrator also has to unlock it first. */
export function verbsOf(vm: Vm): Verb[] {
  const task = taskOf(vm);
  const verbs: readonly Verb[] =
    ((vm.hostId || vm.status === "SHELVED_OFFLOADED") && !task && VERBS[vm.status as keyof typeof VERBS]) || [];
  if (vm.locked) return ["Unlock", ...verbs.filter((verb) => verb === "Snapshot")];
  if (["rebooting", "pausing", "unpausing", "suspending", "resuming"].includes(task)) return ["Reset"];
  // A rebuild does not replace the data of a root volume.
  const offered = verbs.filter((verb) => verb !== "Rebuild" || vm.image !== "");
  return verbs.length > 0 ? [...offered, "Edit", "Lock"] : [];
}

const [RUNNING, PAUSED] = [1, 3];

/** False during the tasks that replace the VM's process, so that the screen connects again afterwards. */
export function hasScreen(vm: Vm): boolean {
  const tasks = ["", "pausing", "unpausing", "powering-off", "image_snapshot", "resize_confirming"];
  return [RUNNING, PAUSED].includes(vm["OS-EXT-STS:power_state"]) && tasks.includes(taskOf(vm));
}

export function describe(size: Size): string[] {
  return [
    plural(size.vcpus, "vCPU"),
    `${formatMib(size.ram)} memory`,
    size.disk ? `${size.disk} GiB disk` : "image-sized disk",
    ...(ephemeralOf(size) ? [`${ephemeralOf(size)} GiB ephemeral`] : []),
    ...(size.swap ? [`${formatMib(size.swap)} swap`] : []),
  ];
}

export function canResize(from: Vm["flavor"], to: Flavor): boolean {
  // A flavor can be deleted, and created again with other sizes.
  const isSame = to.name === from.original_name && `${describe(to)}` === `${describe(from)}`;
  return !isSame && to.disk >= from.disk && ephemeralOf(to) >= ephemeralOf(from);
}

export function fits(size: Size, image: Image): boolean {
  // An ISO boots as a CD, beside an empty disk.
  const bytes = image.disk_format === "iso" ? 0 : (image.virtual_size ?? image.size ?? 0);
  return size.ram >= image.min_ram && (size.disk === 0 || size.disk * GIB >= Math.max(image.min_disk * GIB, bytes));
}

/** Why the quota has no room for a VM of this size. */
export function quotaProblem(quota: Quota, size: Size): string | undefined {
  const needs = [
    { ...quota.instances, more: 1, unit: "VMs" },
    { ...quota.cores, more: size.vcpus, unit: "vCPUs" },
    { ...quota.ram, more: size.ram, unit: "MiB of memory" },
  ];
  const short = needs.find(({ in_use, more, limit }) => limit >= 0 && in_use + more > limit);
  return short && `The project uses ${short.in_use} of ${short.limit} ${short.unit}, and needs ${short.more} more.`;
}

export function freeName(vms: { name: string }[]): string {
  const names = new Set(vms.map((vm) => vm.name));
  let number = 1;
  while (names.has(`vm-${number}`)) number++;
  return `vm-${number}`;
}

const USER_DATA_BYTES_MAX = 49_149;

export function encodeUserData(text: string): string | undefined {
  // A script with CRLF line ends does not run.
  const bytes = new TextEncoder().encode(text.replaceAll("\r\n", "\n"));
  if (bytes.length > USER_DATA_BYTES_MAX)
    throw new Error(`The user data has ${bytes.length} bytes; the limit is ${USER_DATA_BYTES_MAX}.`);
  return btoa(String.fromCharCode(...bytes)) || undefined;
}

/** Another project may have set the image's properties, so only a plain name gets into the command. */
export function loginUser(image?: Image | null): string {
  if (image?.os_admin_user && /^\w[\w.-]*$/.test(image.os_admin_user)) return image.os_admin_user;
  const names = `${image?.os_distro} ${image?.name}`.toLowerCase().replace("server-cloudimg", "ubuntu");
  return /ubuntu|debian|fedora|rocky|almalinux|alpine|cirros|freebsd/.exec(names)?.[0] ?? "root";
}
