import type { UseQueryResult } from "@tanstack/react-query";
import { path, useCan, useData, useProject } from "../api";
import { listAll } from "../api/openstack";
import { MIB } from "../ui/format";

export const IMAGES = "image/v2/images";

export interface Image {
  id: string;
  name: string | null;
  status: "queued" | "saving" | "uploading" | "importing" | "active" | "deactivated";
  visibility: keyof typeof VISIBILITIES;
  owner: string;
  protected: boolean;
  os_hidden: boolean;
  disk_format: string | null;
  container_format: string | null;
  size: number | null;
  virtual_size: number | null;
  min_disk: number;
  min_ram: number;
  os_hash_algo: string | null;
  os_hash_value: string | null;
  created_at: string;
  os_glance_failed_import?: string;
  os_admin_user?: string;
  os_distro?: string;
  hw_firmware_type?: string;
}

export const VISIBILITIES = { private: "Private", shared: "Shareable", community: "Community", public: "Public" };

export function imagePath(id: string): string {
  return path`image/v2/images/${id}`;
}

export function isBootable(image: Image): boolean {
  return (
    image.status === "active" &&
    !["aki", "ari"].includes(image.disk_format ?? "") &&
    ["bare", "ami"].includes(image.container_format ?? "") &&
    (image.size ?? 0) >= 512
  );
}

function pollMs(images: (Image | null | undefined)[] = []): number {
  return images.some((image) => image?.status.endsWith("ing")) ? 2000 : 30_000;
}

/** The images that the project can use: its own first, the newest first. */
export function useImages(): UseQueryResult<Image[]> {
  const owner = useProject().id;
  // An administrator's unfiltered list has the images of all projects.
  const listed = useCan()("image:publicize_image") ? [{ owner }, { visibility: "public" }] : [{}];
  return useData(
    ["images"],
    async (api) => {
      const filters = [...listed, { owner, os_hidden: true }];
      const lists = await Promise.all(filters.map((query) => listAll<Image>(api, IMAGES, "images", { query })));
      const distinct = new Map(lists.flat().map((image) => [image.id, image]));
      return [...distinct.values()].sort((one, other) => Number(other.owner === owner) - Number(one.owner === owner));
    },
    { refetchInterval: ({ state }) => pollMs(state.data) },
  );
}

/** Null if it was deleted or is not visible. */
export function useImage(id: string): UseQueryResult<Image | null> {
  return useData(["image", id], (api) => api.json<Image | null>("GET", imagePath(id), { optional: true }), {
    enabled: id !== "",
    refetchInterval: ({ state }) => pollMs([state.data]),
  });
}

/** The progress of an import, or why it failed. */
export function useImportMessage(image: Image): string | undefined {
  const importing = image.status === "importing";
  return useData(
    ["image tasks", image.id, image.status],
    (api) => api.json<{ tasks: { message: string }[] } | null>("GET", `${imagePath(image.id)}/tasks`, { optional: true }),
    { enabled: importing || !!image.os_glance_failed_import, refetchInterval: importing && 2000 },
  ).data?.tasks[0]?.message;
}

/** Reads the message that glance/src/task.rs writes. */
export function importProgress(message = ""): { copied?: number; total?: number } {
  const [, copied, total] = /^Copied (\d+) MiB(?: of (\d+) MiB)?/.exec(message) ?? [];
  return { copied: copied ? Number(copied) * MIB : undefined, total: total ? Number(total) * MIB : undefined };
}

/** A JSON patch with only the changed fields. An empty text removes a property. */
export function patchOf(image: Image, wanted: Partial<Image>): object[] {
  return Object.entries(wanted)
    .filter(([field, value]) => value !== (image[field as keyof Image] ?? ""))
    .map(([field, value]) => (value === "" ? { op: "remove", path: `/${field}` } : { op: "add", path: `/${field}`, value }));
}
