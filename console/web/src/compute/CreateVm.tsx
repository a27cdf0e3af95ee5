import { type ReactNode, useState } from "react";
import { useNavigate, useSearchParams } from "react-router";
import { type Api, refresh, useApi, useData, useProject } from "../api";
import { byId, optionOf } from "../api/openstack";
import { ImportImage, UploadImage } from "../images/AddImage";
import { type Image, isBootable, useImages } from "../images/image";
import { GroupsField } from "../network/Groups";
import { useTopology } from "../network/requests";
import { externalNetworks, type Topology, vmNetworks } from "../network/topology";
import {
  Button,
  Disclosure,
  FieldGroup,
  Loaded,
  Name,
  Notice,
  type Option,
  Page,
  SelectField,
  TextArea,
  TextField,
  useDialog,
  useSubmit,
} from "../ui";
import { bootSource, RootDiskFields, useRootDisk } from "../volumes/RootDisk";
import { AddKeyPair } from "./KeyPairs";
import { Placement, withPlacement } from "./Placement";
import { PasswordField } from "./parts";
import { COMPUTE, type KeyPair, listFlavors, listKeyPairs, loadQuota, microversion } from "./requests";
import { describe, encodeUserData, type Flavor, fits, freeName, type Quota, quotaProblem } from "./vm";

interface Offer {
  flavors: Flavor[];
  keyPairs: KeyPair[];
  quota: Quota;
  /** Those with a host that is up. */
  zones: string[];
}

async function loadOffer(api: Api, project: string): Promise<Offer> {
  const [flavors, keyPairs, quota, zones] = await Promise.all([
    listFlavors(api),
    listKeyPairs(api),
    loadQuota(api, project),
    api.get<{ availabilityZoneInfo: { zoneName: string; zoneState: { available: boolean } }[] }>(
      `${COMPUTE}/os-availability-zone`,
    ),
  ]);
  return {
    flavors,
    keyPairs,
    quota,
    zones: zones.availabilityZoneInfo.flatMap((zone) => (zone.zoneState.available ? zone.zoneName : [])),
  };
}

export function CreateVm(): ReactNode {
  const [project, images, topology] = [useProject(), useImages(), useTopology()];
  const offer = useData(["vm offer"], (api) => loadOffer(api, project.id), { refetchInterval: 15_000 });
  const data = offer.data && images.data && topology.data && { ...offer.data, images: images.data, topology: topology.data };
  return (
    <Page title="Create VM">
      <div className="max-w-2xl space-y-6">
        <Loaded query={{ data, error: offer.error ?? images.error ?? topology.error, refetch: refresh }} height="h-140">
          {(all) => <Form {...all} />}
        </Loaded>
      </div>
    </Page>
  );
}

/** "auto" creates a network only where `auto_network` in network/src/servers.rs finds none to use. */
function networkOptions(topology: Topology): Option[] {
  const usable = vmNetworks(topology);
  const hasOwn = topology.networks.some((network) => network.project_id === topology.project && !network["router:external"]);
  const hasPublic = externalNetworks(topology).some((network) => network.is_default || network.name === "public");
  const creates = !hasOwn && (hasPublic || usable.length === 0);
  return [
    ...(creates ? [{ value: "auto", label: "A new private network" }] : []),
    ...usable.map(optionOf),
    { value: "none", label: "None" },
  ];
}

function Form({ flavors, keyPairs, quota, zones, images, topology }: Offer & { images: Image[]; topology: Topology }): ReactNode {
  const [api, project, show, navigate, [search]] = [useApi(), useProject(), useDialog(), useNavigate(), useSearchParams()];
  const bootable = images.filter((image) => isBootable(image) && (!image.os_hidden || image.id === search.get("image")));
  const networks = networkOptions(topology);
  // Each choice falls back to its default, also when the chosen resource disappears.
  const [imageId, setImageId] = useState(search.get("image") ?? bootable[0]?.id);
  const [flavorId, setFlavorId] = useState<string>();
  const [networkId, setNetworkId] = useState(networks[0]?.value);
  const [keyName, setKeyName] = useState<string>();
  const root = useRootDisk();
  const needsImage = root.kind === "host" || root.kind === "image";
  const image = needsImage ? (byId(bootable, imageId) ?? bootable[0]) : undefined;
  const hasSource = needsImage ? !!image : root.kind !== "missing";
  const fitting = flavors.filter((flavor) => !image || fits(root.kind === "host" ? flavor : { ...flavor, disk: 0 }, image));
  const flavor = byId(fitting, flavorId) ?? fitting[0];
  const network = (networks.find(({ value }) => value === networkId) ?? networks[0])?.value;
  const key = keyName ?? keyPairs[0]?.name ?? "";
  const existing = byId(topology.networks, network);
  const filtered = topology.groups.length > 0 && (existing?.port_security_enabled ?? network === "auto");
  const hasHost = zones.length > 0;
  const overQuota = flavor && quotaProblem(quota, flavor);

  const { onSubmit, busy, error } = useSubmit(async (values) => {
    if (filtered && !values.has("groups")) throw new Error("Choose at least one security group.");
    const server = {
      name: values.text("name").trim(),
      ...bootSource(root, image, values),
      flavorRef: flavor?.id,
      key_name: values.text("key") || undefined,
      networks: existing ? [{ uuid: existing.id }] : network,
      security_groups: filtered ? values.list("groups").map((name) => ({ name })) : undefined,
      adminPass: values.text("password") || undefined,
      user_data: encodeUserData(values.text("data")),
    };
    const created = await api.json<{ server: { id: string } }>("POST", `${COMPUTE}/servers`, {
      ...microversion(),
      json: withPlacement(server, values),
    });
    await navigate(`${project.url}/vms/${created.server.id}`);
    await refresh();
  });
  return (
    <form onSubmit={onSubmit} className="flex flex-col gap-6">
      {!hasHost && (
        <Notice tone="warn" title="No host is up">
          VMs need a host to run on. Ask an administrator to add one, or to start its agent.
        </Notice>
      )}
      <TextField label="Name" name="name" required maxLength={255} defaultValue={freeName(topology.vms)} />
      <RootDiskFields root={root} image={image} />
      {image ? (
        <SelectField
          label="Image"
          options={bootable.map(optionOf)}
          value={image.id}
          onChange={(event) => setImageId(event.target.value)}
        />
      ) : (
        needsImage && <NoImage arriving={images.some(({ status }) => status === "importing" || status === "saving")} />
      )}
      <Sizes flavors={flavors} fitting={fitting} chosen={flavor} withDisk={root.kind === "host"} onChange={setFlavorId} />
      <div className="grid grid-cols-[1fr_auto] gap-2">
        <SelectField
          label="Key pair"
          name="key"
          hint="Needed to log in with SSH. Only a rebuild can change it."
          options={[...keyPairs.map(({ name }) => name), { value: "", label: "None" }]}
          value={key}
          onChange={(event) => setKeyName(event.target.value)}
        />
        <Button className="mt-6.5" onClick={() => show(<AddKeyPair onAdded={setKeyName} />)}>
          Add key pair
        </Button>
      </div>
      <SelectField
        label="Network"
        hint={networks.length === 1 && "The project's networks have no subnet yet. Add one under Networks."}
        options={networks}
        value={network}
        onChange={(event) => setNetworkId(event.target.value)}
      />
      <Disclosure label="Security groups and user data">
        {filtered && <GroupsField groups={topology.groups} isChosen={(group) => group.name === "default"} />}
        <TextArea label="User data" name="data" rows={6} hint="A script or cloud-config for the first boot." />
        <PasswordField />
      </Disclosure>
      <Placement zones={zones} vms={topology.vms} />
      {overQuota && !error && (
        <Notice tone="warn" title="The quota is too small">
          {overQuota} Delete a VM or ask an administrator for more.
        </Notice>
      )}
      {error && <Notice tone="bad">{error}</Notice>}
      <div className="flex justify-end gap-2 border-t pt-6">
        <Button to={`${project.url}/vms`}>Cancel</Button>
        <Button type="submit" kind="primary" busy={busy} disabled={!hasHost || !hasSource || !flavor || !!overQuota}>
          Create VM
        </Button>
      </div>
    </form>
  );
}

function NoImage({ arriving }: { arriving: boolean }): ReactNode {
  const show = useDialog();
  const buttons = (
    <>
      <Button onClick={() => show(<ImportImage />)}>Import from URL</Button>
      <Button onClick={() => show(<UploadImage />)}>Upload image</Button>
    </>
  );
  return (
    <Notice tone={arriving ? "busy" : "warn"} title="There is no image to boot from" action={buttons}>
      {arriving
        ? "One is being transferred, and will appear here."
        : "Add a cloud image in qcow2 or raw format, such as a genericcloud image from cloud.debian.org/images/cloud."}
    </Notice>
  );
}

interface SizesProps {
  flavors: Flavor[];
  fitting: Flavor[];
  chosen?: Flavor;
  /** A root volume replaces the flavor's disk. */
  withDisk: boolean;
  onChange: (id: string) => void;
}

function Sizes({ flavors, fitting, chosen, withDisk, onChange }: SizesProps): ReactNode {
  return (
    <FieldGroup label="Size">
      <div className="grid grid-cols-2 gap-2 sm:grid-cols-5">
        {flavors.map((flavor) => (
          <label
            key={flavor.id}
            className="rounded-md border p-3 has-enabled:cursor-pointer has-checked:border-accent has-checked:bg-accent-soft has-disabled:opacity-45"
          >
            <span className="mb-2 flex items-center gap-2 font-medium">
              <input
                type="radio"
                name="flavor"
                checked={flavor === chosen}
                disabled={!fitting.includes(flavor)}
                onChange={() => onChange(flavor.id)}
              />
              <span className="min-w-0">
                <Name>{flavor.name}</Name>
              </span>
            </span>
            <span className="block whitespace-pre-line text-muted text-xs leading-5">
              {describe(flavor)
                .toSpliced(2, withDisk ? 0 : 1)
                .join("\n")}
            </span>
          </label>
        ))}
      </div>
      {flavors.length === 0 && <Notice tone="warn">This project has no flavor. Ask an administrator to create one.</Notice>}
      {fitting.length < flavors.length && (
        <p className="text-muted text-xs">
          {fitting[0] ? `This image needs at least ${fitting[0].name}.` : "No size is large enough for this image."}
        </p>
      )}
    </FieldGroup>
  );
}
