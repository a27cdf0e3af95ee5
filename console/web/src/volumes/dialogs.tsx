import { type ReactNode, useState } from "react";
import { useNavigate } from "react-router";
import { useApi, useProject } from "../api";
import { byId, nameOf, optionOf } from "../api/openstack";
import { isBootable, useImages } from "../images/image";
import { Checkbox, Confirm, FormDialog, plural, SelectField, TextField, type Values } from "../ui";
import { NameFields, namesOf, SizeField, TypeField } from "./parts";
import { act, SNAPSHOTS, send, useSnapshots, useTypes, VOLUMES, volumePath } from "./requests";
import { gibFor, isAvailable, isReadOnly, type Snapshot, typeLabel, type Volume } from "./volume";

const CRASH_CONSISTENT = "The VM keeps running, so the copy lacks what it has not written to disk yet.";

export function CreateVolume(): ReactNode {
  const [api, images] = [useApi(), useImages().data?.filter((image) => isBootable(image) && !image.os_hidden) ?? []];
  const [imageId, setImageId] = useState("");
  const create = (values: Values): Promise<unknown> =>
    send(api, "POST", VOLUMES, {
      volume: {
        ...namesOf(values),
        size: values.number("size"),
        imageRef: imageId || undefined,
        volume_type: values.text("type") || undefined,
      },
    });
  return (
    <FormDialog title="Create volume" submit="Create" onSubmit={create}>
      <NameFields />
      <SelectField
        label="Image"
        options={[{ value: "", label: "None: an empty volume" }, ...images.map(optionOf)]}
        value={imageId}
        onChange={(event) => setImageId(event.target.value)}
      />
      <SizeField min={gibFor(byId(images, imageId))} value={10} />
      <TypeField />
    </FormDialog>
  );
}

export function Clone({ source }: { source: Volume | Snapshot }): ReactNode {
  const api = useApi();
  const from = "volume_id" in source ? { snapshot_id: source.id } : { source_volid: source.id };
  return (
    <FormDialog
      title={`Create a volume from ${nameOf(source)}`}
      description={source.status === "in-use" && CRASH_CONSISTENT}
      submit="Create"
      done="The new volume appears under Volumes."
      onSubmit={(values) => send(api, "POST", VOLUMES, { volume: { ...namesOf(values), ...from, size: values.number("size") } })}
    >
      <NameFields name={`${nameOf(source)}-copy`} />
      <SizeField min={source.size} />
    </FormDialog>
  );
}

export function CreateSnapshot({ volume }: { volume: Volume }): ReactNode {
  const api = useApi();
  return (
    <FormDialog
      title={`Snapshot ${nameOf(volume)}`}
      description={volume.status === "in-use" && CRASH_CONSISTENT}
      submit="Create snapshot"
      done="The snapshot appears under Snapshots."
      onSubmit={(values) => send(api, "POST", SNAPSHOTS, { snapshot: { ...namesOf(values), volume_id: volume.id, force: true } })}
    >
      <NameFields name={`${nameOf(volume)}-${new Date().toISOString().slice(0, 10)}`} />
    </FormDialog>
  );
}

export function Extend({ volume }: { volume: Volume }): ReactNode {
  const api = useApi();
  return (
    <FormDialog
      title={`Extend ${nameOf(volume)}`}
      description={`It has ${volume.size} GiB now. Afterwards, grow its partition and file system in the VM.`}
      submit="Extend"
      onSubmit={(values) => act(api, volume, { "os-extend": { new_size: values.number("size") } })}
    >
      <SizeField min={volume.size + 1} />
    </FormDialog>
  );
}

export function Retype({ volume }: { volume: Volume }): ReactNode {
  const [api, others] = [useApi(), useTypes().filter(({ name }) => name !== volume.volume_type)];
  return (
    <FormDialog
      title={`Change the type of ${nameOf(volume)}`}
      description={`Its type is ${typeLabel(volume.volume_type)} now. If the new type has another storage policy, the data moves in the background. An attached volume stays in use.`}
      submit="Change type"
      onSubmit={(values) => act(api, volume, { "os-retype": { new_type: values.text("type"), migration_policy: "on-demand" } })}
    >
      <SelectField
        label="Volume type"
        name="type"
        options={others.map(({ id, name }) => ({ value: id, label: typeLabel(name) }))}
      />
    </FormDialog>
  );
}

export function SaveAsImage({ volume }: { volume: Volume }): ReactNode {
  const api = useApi();
  const upload = (values: Values): Promise<unknown> =>
    act(api, volume, {
      "os-volume_upload_image": {
        image_name: values.text("name").trim(),
        disk_format: values.text("format"),
        container_format: "bare",
        force: true,
      },
    });
  return (
    <FormDialog
      title={`Save ${nameOf(volume)} as an image`}
      description={volume.status === "in-use" && CRASH_CONSISTENT}
      submit="Create image"
      done="The copy has started. It appears under Images."
      onSubmit={upload}
    >
      <TextField label="Image name" name="name" required maxLength={255} defaultValue={nameOf(volume)} />
      <SelectField label="Format" name="format" options={["qcow2", "raw"]} />
    </FormDialog>
  );
}

export function Edit({ volume }: { volume: Volume }): ReactNode {
  const api = useApi();
  const save = async (values: Values): Promise<void> => {
    const [bootable, readonly] = [values.has("bootable"), values.has("readonly")];
    await send(api, "PUT", volumePath(volume.id), { volume: namesOf(values) });
    if (String(bootable) !== volume.bootable) await act(api, volume, { "os-set_bootable": { bootable } });
    if (isAvailable(volume) && readonly !== isReadOnly(volume))
      await act(api, volume, { "os-update_readonly_flag": { readonly } });
  };
  return (
    <FormDialog title={`Edit ${nameOf(volume)}`} submit="Save" onSubmit={save}>
      <NameFields {...volume} />
      <Checkbox label="Bootable" name="bootable" defaultChecked={volume.bootable === "true"} />
      <Checkbox
        label="Read-only"
        name="readonly"
        hint="Can change only while the volume is detached."
        disabled={!isAvailable(volume)}
        defaultChecked={isReadOnly(volume)}
      />
    </FormDialog>
  );
}

export function Delete({ volume }: { volume: Volume }): ReactNode {
  const [api, project, navigate, snapshots] = [useApi(), useProject(), useNavigate(), useSnapshots()];
  const count = snapshots.data?.filter(({ volume_id }) => volume_id === volume.id).length ?? 0;
  const remove = async (values: Values): Promise<void> => {
    await api.json("DELETE", volumePath(volume.id), { query: { cascade: values.has("cascade") } });
    if (location.pathname.includes(volume.id)) await navigate(`${project.url}/volumes`);
  };
  return (
    <Confirm title={`Delete ${nameOf(volume)}?`} submit="Delete" name={nameOf(volume)} onSubmit={remove}>
      <p>All data on the volume is lost. Volumes that were created from it keep theirs.</p>
      {count > 0 && <Checkbox label={`Also delete its ${plural(count, "snapshot")}`} name="cascade" required />}
    </Confirm>
  );
}
