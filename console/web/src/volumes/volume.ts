// Decisions about volumes and snapshots, without requests.
import type { Image } from "../images/image";
import { GIB, type Tone } from "../ui";

/** What volumes, snapshots and backups have in common. */
export interface Item {
  id: string;
  name: string | null;
  description: string | null;
  status: string;
  /** GiB. */
  size: number;
  created_at: string;
  metadata: Record<string, string>;
}

export interface Volume extends Item {
  bootable: "true" | "false";
  volume_type: string;
  attachments: { server_id: string | null; device: string | null }[];
  volume_image_metadata?: { image_name?: string };
  "os-vol-tenant-attr:tenant_id": string;
}

export interface Snapshot extends Item {
  volume_id: string;
}

const STATES: Record<string, [string, Tone]> = {
  available: ["Available", "neutral"],
  "in-use": ["In use", "good"],
  error: ["Failed", "bad"],
  error_restoring: ["Restore failed", "bad"],
  error_deleting: ["Delete failed", "bad"],
  creating: ["Creating", "busy"],
  downloading: ["Creating", "busy"],
  reserved: ["Reserved", "busy"],
  attaching: ["Attaching", "busy"],
  detaching: ["Detaching", "busy"],
  extending: ["Extending", "busy"],
  uploading: ["Uploading", "busy"],
  retyping: ["Retyping", "busy"],
  restoring: ["Restoring", "busy"],
  "restoring-backup": ["Restoring", "busy"],
  deleting: ["Deleting", "busy"],
};

const DAMAGED = "halo:damaged";
/** Metadata items that the service adds. */
export const OWN_METADATA = [DAMAGED, "readonly", "attached_mode"];

export const isDamaged = (item: Item): boolean => item.metadata[DAMAGED] === "True";

export function stateOf(item: Item): [word: string, tone: Tone] {
  const state = STATES[item.status] ?? [item.status, "warn"];
  return isDamaged(item) && state[1] !== "busy" ? ["Damaged", "bad"] : state;
}

export const isAvailable = ({ status }: Item): boolean => status === "available";
export const isDeletable = (item: Item): boolean => isAvailable(item) || item.status.startsWith("error");
export const isReadOnly = (volume: Volume): boolean => volume.metadata.readonly === "True";

export const typeLabel = (name: string): string => (name === "__DEFAULT__" ? "Default" : name);

/** The smallest volume that holds the image. */
export function gibFor(image?: Image): number {
  return Math.max(1, image?.min_disk ?? 0, Math.ceil((image?.virtual_size ?? image?.size ?? 0) / GIB));
}
