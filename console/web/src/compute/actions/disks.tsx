// Dialogs of the actions that copy, replace or add a VM's disks.
import type { ReactNode } from "react";
import { useApi, useData } from "../../api";
import { byId, optionOf } from "../../api/openstack";
import { isBootable, useImages } from "../../images/image";
import { Confirm, Disclosure, FormDialog, Loaded, SelectField, TextField, type Values } from "../../ui";
import { PasswordField } from "../parts";
import { act, listKeyPairs, useFlavors } from "../requests";
import { canResize, describe, fits, imageOf, type Size, type Vm } from "../vm";

export function Snapshot({ vm }: { vm: Vm }): ReactNode {
  const api = useApi();
  return (
    <FormDialog
      title={`Snapshot ${vm.name}`}
      description={`${vm.image ? "Copies the root disk into a new image." : "Snapshots each volume, and creates an image that refers to the snapshots."} A running VM keeps running, so the copy lacks what it has not written to disk yet.`}
      submit="Create snapshot"
      done="The snapshot has started. It appears under Images."
      onSubmit={(values) => act(api, vm, { createImage: { name: values.text("name").trim() } })}
    >
      <TextField
        label="Image name"
        name="name"
        required
        maxLength={255}
        defaultValue={`${vm.name}-${new Date().toISOString().slice(0, 10)}`}
      />
    </FormDialog>
  );
}

export function Resize({ vm }: { vm: Vm }): ReactNode {
  const [api, flavors] = [useApi(), useFlavors()];
  const possible =
    flavors.data?.filter((flavor) => canResize(vm.flavor, vm.image ? flavor : { ...flavor, disk: vm.flavor.disk })) ?? [];
  return (
    <FormDialog
      title={`Resize ${vm.name}`}
      description="A running VM restarts on the same host. Afterwards, confirm the new size or revert to the old one."
      submit="Resize"
      disabled={possible.length === 0}
      onSubmit={(values) => act(api, vm, { resize: { flavorRef: values.text("flavor") } })}
    >
      <Loaded query={flavors} height="h-21">
        {() => (
          <SelectField
            label="New size"
            name="flavor"
            hint={`Now ${describe(vm.flavor).join(", ")}. ${possible.length ? "Disks cannot shrink." : "No other flavor has disks as large."}`}
            options={possible.map((flavor) => ({ value: flavor.id, label: `${flavor.name}: ${describe(flavor).join(", ")}` }))}
          />
        )}
      </Loaded>
    </FormDialog>
  );
}

function ImageField({ vm, size }: { vm: Vm; size: Size }): ReactNode {
  const query = useImages();
  const usable = query.data?.filter((image) => isBootable(image) && fits(size, image)) ?? [];
  const options = [{ value: "", label: usable.length ? "Choose an image" : "No image fits this VM" }, ...usable.map(optionOf)];
  return (
    <Loaded query={query} height="h-15.5">
      {() => <SelectField label="Image" name="image" required options={options} defaultValue={byId(usable, imageOf(vm))?.id} />}
    </Loaded>
  );
}

export function Rebuild({ vm }: { vm: Vm }): ReactNode {
  const [api, keys] = [useApi(), useData(["rebuild keys"], listKeyPairs).data ?? []];
  const rebuild = (values: Values): Promise<unknown> => {
    const [imageRef, key_name, adminPass] = ["image", "key", "password"].map((name) => values.text(name) || undefined);
    return act(api, vm, { rebuild: { imageRef, key_name, adminPass } });
  };
  return (
    <Confirm title={`Rebuild ${vm.name}?`} submit="Rebuild" name={vm.name} onSubmit={rebuild}>
      <p>All data on the VM's disks is lost. It gets new disks from the image, and keeps its ID, addresses and volumes.</p>
      <ImageField vm={vm} size={vm.flavor} />
      <Disclosure label="Key pair and password">
        <SelectField label="Key pair" name="key" options={[{ value: "", label: "Unchanged" }, ...keys.map(({ name }) => name)]} />
        <PasswordField />
      </Disclosure>
    </Confirm>
  );
}

export function Rescue({ vm }: { vm: Vm }): ReactNode {
  const api = useApi();
  const rescue = (values: Values): Promise<unknown> =>
    act(api, vm, { rescue: { rescue_image_ref: values.text("image"), adminPass: values.text("password") || undefined } });
  return (
    <FormDialog
      title={`Rescue ${vm.name}`}
      description="The VM restarts from a fresh copy of this image, with its own disk attached for you to repair."
      submit="Rescue"
      onSubmit={rescue}
    >
      <ImageField vm={vm} size={{ ...vm.flavor, disk: 0 }} />
      <PasswordField />
    </FormDialog>
  );
}
