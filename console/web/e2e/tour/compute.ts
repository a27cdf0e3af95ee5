import type { Page } from "playwright-core";
import { expect } from "vitest";
import { type Cluster, canRunVms, full, type Stop, type Tour } from "../harness";
import { addBackupLocation, addImage, addResource, addVm, addVolume, logInAtTerminal, resources } from "../harness/compute";
import { settings } from "../harness/settings";
import { choose, click } from "../harness/steps";

const thorough = full || settings.screenshots !== null;
const ids: Record<string, string> = {};

async function addNetworks(cluster: Cluster, external?: string): Promise<void> {
  ids.router = await addResource(cluster, "router", { name: "edge", external_gateway_info: { network_id: external } });
  for (const [name, cidr] of Object.entries({ frontend: "10.1.0.0/24", backend: "10.2.0.0/24" })) {
    ids[name] = await addResource(cluster, "network", { name });
    const subnet_id = await addResource(cluster, "subnet", { name, cidr, ip_version: 4, network_id: ids[name] });
    await cluster.api("network", "PUT", `/v2.0/routers/${ids.router}/add_router_interface`, { subnet_id });
  }
  ids.group = await addResource(cluster, "security_group", { name: "web", description: "Public web servers" });
  for (const [port, remote_ip_prefix, description] of [[22, "192.0.2.0/24", "Office"], [80], [443]]) {
    const rule = { direction: "ingress", protocol: "tcp", port_range_min: port, port_range_max: port };
    await addResource(cluster, "security_group_rule", { ...rule, remote_ip_prefix, description, security_group_id: ids.group });
  }
}

async function fill(cluster: Cluster): Promise<void> {
  ids.image = await addImage(
    cluster,
    { name: "build-runner", min_disk: 20, min_ram: 2048, protected: true },
    Buffer.alloc(3 << 20),
  );
  await addImage(cluster, { name: "firewall-appliance", visibility: "private" }, Buffer.alloc(1 << 20));
  ids.volume = await addVolume(cluster, { name: "orders", description: "PostgreSQL data", size: 100 });
  await addBackupLocation(cluster, "volume-backups");
  ids.backup = await addVolume(cluster, { name: "before-migration", volume_id: ids.volume }, "backup");
  const volume_id = await addVolume(cluster, { name: "uploads", size: 10 });
  await cluster.api("volume", "POST", "/v3/backup-schedules", {
    backup_schedule: { volume_id, interval_minutes: 1440, keep: 7 },
  });
  if (!canRunVms) return;
  const imageRef = await addImage(cluster, { name: "tiny-linux", visibility: "public" });
  const floating_network_id = (await resources(cluster, "networks?name=public"))[0]?.id;
  await addNetworks(cluster, floating_network_id);
  for (const name of ["deploy", "laptop"]) await cluster.api("compute", "POST", "/v2.1/os-keypairs", { keypair: { name } });
  const web = { imageRef, key_name: "deploy", networks: [{ uuid: ids.frontend }], security_groups: [{ name: "web" }] };
  const internal = { imageRef, key_name: "deploy", networks: [{ uuid: ids.backend }] };
  const post = (path: string, body: object): Promise<unknown> => cluster.api("compute", "POST", `/v2.1/${path}`, body);
  await post("os-server-groups", { server_group: { name: "web", policies: ["anti-affinity"] } });
  await post("os-aggregates", { aggregate: { name: "rack-2", availability_zone: "east" } });
  ids.vm = await addVm(cluster, { ...web, name: "web-1", metadata: { role: "web", team: "shop" } });
  ids.failed = await addVm(cluster, { ...internal, name: "analytics", flavorRef: "5" });
  const port_id = (await resources(cluster, `ports?device_id=${ids.vm}`))[0]?.id;
  await addResource(cluster, "floatingip", { floating_network_id, port_id, description: "Shop" });
  await addResource(cluster, "floatingip", { floating_network_id, description: "Reserved for mail" });
  if (!thorough) return;
  ids.internal = await addVm(cluster, { ...internal, name: "database", flavorRef: "2" });
  await addVolume(cluster, { name: "before-upgrade", volume_id: ids.volume }, "snapshot");
  await addVolume(cluster, { name: "runner-root", size: 20, imageRef: ids.image });
  await post(`servers/${ids.vm}/os-volume_attachments`, { volumeAttachment: { volumeId: ids.volume } });
  const log = (): Promise<unknown> =>
    cluster.api("compute", "POST", `/v2.1/servers/${ids.internal}/action`, { "os-getConsoleOutput": {} });
  await expect.poll(log, { timeout: 240_000 }).toEqual({ output: expect.stringContaining("READY") });
}

/** `{NAME}` in the path is the id of a sample resource. */
function stop(name: string, path = name, open?: string | ((page: Page) => Promise<void>)): Stop {
  return {
    name,
    path: () => (path.startsWith("/") ? "" : "/projects/:project/") + path.replace(/\{(\w+)\}/, (_, key) => String(ids[key])),
    open: typeof open === "string" ? (page) => click(page, open) : open,
    empty: !open && !path.includes("{"),
    vms: !/^(images|volumes|backups|usage$|\/cluster\/volume-types)/.test(path),
  };
}

const further = [
  stop("vm-screen", "vms/{internal}/screen", (page) => page.frameLocator("iframe").getByText("Connected.").waitFor()),
  stop("vm-terminal", "vms/{internal}/terminal", (page) => logInAtTerminal(page).then(() => {})),
  stop("vm-metrics", "vms/{internal}/metrics", (page) => page.locator("figure canvas").first().waitFor()),
  stop("vm-hours", "usage/hours"),
  stop("all-vm-hours", "/cluster/hosts/hours"),
  stop("maintenance", "/cluster/hosts/maintenance"),
  stop("aggregates", "/cluster/hosts/aggregates"),
  stop("create-aggregate", "/cluster/hosts/aggregates", "Create aggregate"),
  stop("create-flavor", "/cluster/flavors", "Create flavor"),
  stop("create-server-group", "server-groups", "Create group"),
  ...["Edit", "Snapshot", "Resize", "Rebuild", "Diagnostics"].map((verb) =>
    stop(`vm-${verb.toLowerCase()}`, "vms/{vm}", (page) => choose(page, null, verb)),
  ),
  stop("volume", "volumes/{volume}"),
  stop("volume-snapshots", "volumes/snapshots"),
  stop("volume-limits", "/cluster/volume-types", (page) => choose(page, "Default", "Set limits")),
  stop("create-volume", "volumes", "Create volume"),
  ...["Edit", "Extend", "Back up", "Schedule backups"].map((verb) =>
    stop(`volume-${verb.toLowerCase().replace(" ", "-")}`, "volumes/{volume}", (page) => choose(page, null, verb)),
  ),
  stop("backup", "backups/{backup}"),
  stop("restore-backup", "backups/{backup}", (page) => choose(page, null, "Restore to an existing volume")),
  stop("backup-schedules", "backups/schedules"),
  stop("attach-volume", "vms/{vm}", "Attach volume"),
  stop("create-vm-on-volume", "vms/new?source=image"),
  stop("upload-image", "images", "Upload image"),
  stop("import-image", "images", "Import from URL"),
  stop("edit-image", "images/{image}", (page) => choose(page, null, "Edit")),
  stop("add-key-pair", "key-pairs", "Add key pair"),
  stop("allow-ssh", "vms/{internal}", "Allow SSH"),
  stop("delete-vm", "vms/{vm}", (page) => choose(page, null, "Delete")),
  stop("create-network", "networks", "Create network"),
  stop("create-load-balancer", "load-balancers", "Create load balancer"),
  stop("add-rule", "security-groups/{group}", "Add rule"),
];

export const tour: Tour = {
  vms: true,
  fill,
  stops: [
    ...["vms", "images", "key-pairs", "networks", "routers", "floating-ips", "security-groups", "usage"].map((name) =>
      stop(name),
    ),
    stop("create-vm", "vms/new"),
    stop("vm", "vms/{vm}"),
    stop("vm-log", "vms/{vm}/log"),
    stop("vm-history", "vms/{failed}/history"),
    stop("image", "images/{image}"),
    stop("network", "networks/{frontend}"),
    stop("router", "routers/{router}"),
    stop("security-group", "security-groups/{group}"),
    stop("load-balancers"),
    stop("server-groups"),
    stop("volumes"),
    stop("backups"),
    stop("hosts", "/cluster/hosts"),
    stop("volume-types", "/cluster/volume-types"),
    stop("flavors", "/cluster/flavors"),
    ...(thorough ? further : []),
  ],
};
