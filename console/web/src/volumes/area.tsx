import { Archive, Gauge, HardDrive } from "lucide-react";
import type { Area } from "../frame/area";
import { Lazy } from "../frame/Lazy";

// The pages of VMs and volumes use each other's parts, so they share a script.
const script = { name: "compute", load: () => import("../compute/pages") };
const read = { service: "volume", action: "volume:get" } as const;

export const area: Area = [
  {
    ...read,
    path: "volumes",
    element: <Lazy script={script} page="volumes" />,
    nav: { group: "Compute", label: "Volumes", icon: HardDrive },
  },
  { ...read, path: "volumes/snapshots", element: <Lazy script={script} page="snapshots" /> },
  { ...read, path: "volumes/:volume", element: <Lazy script={script} page="volume" /> },
  {
    ...read,
    path: "backups",
    element: <Lazy script={script} page="backups" />,
    nav: { group: "Compute", label: "Backups", icon: Archive },
  },
  { ...read, path: "backups/schedules", element: <Lazy script={script} page="schedules" /> },
  { ...read, path: "backups/:backup", element: <Lazy script={script} page="backup" /> },
  {
    service: "volume",
    action: "volume:administer",
    path: "/cluster/volume-types",
    element: <Lazy script={script} page="volumeTypes" />,
    nav: { group: "Compute", label: "Volume types", icon: Gauge },
  },
];
