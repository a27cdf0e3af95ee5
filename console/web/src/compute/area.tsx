import { Boxes, Cpu, KeySquare, Monitor, Ruler } from "lucide-react";
import type { Area } from "../frame/area";
import { Lazy } from "../frame/Lazy";

const script = { name: "compute", load: () => import("./pages") };
const read = { service: "compute", action: "compute:get_server" } as const;
const write = { service: "compute", action: "compute:write_server" } as const;
const admin = { service: "compute", action: "compute:get_host" } as const;

export const area: Area = [
  { ...read, path: "vms", element: <Lazy script={script} page="vms" />, nav: { group: "Compute", label: "VMs", icon: Monitor } },
  { ...write, path: "vms/new", element: <Lazy script={script} page="create" /> },
  { ...read, path: "vms/:vm", element: <Lazy script={script} page="vm" /> },
  { ...write, path: "vms/:vm/screen", element: <Lazy script={script} page="screen" /> },
  { ...write, path: "vms/:vm/terminal", element: <Lazy script={script} page="terminal" /> },
  { ...read, path: "vms/:vm/metrics", element: <Lazy script={script} page="metrics" /> },
  { ...write, path: "vms/:vm/log", element: <Lazy script={script} page="log" /> },
  { ...read, path: "vms/:vm/history", element: <Lazy script={script} page="history" /> },
  {
    ...read,
    path: "server-groups",
    element: <Lazy script={script} page="groups" />,
    nav: { group: "Compute", label: "Server groups", icon: Boxes },
  },
  {
    ...read,
    path: "key-pairs",
    element: <Lazy script={script} page="keys" />,
    nav: { group: "Compute", label: "Key pairs", icon: KeySquare },
  },
  { ...read, path: "usage/hours", element: <Lazy script={script} page="projectHours" /> },
  {
    ...admin,
    path: "/cluster/hosts",
    element: <Lazy script={script} page="hosts" />,
    nav: { group: "Compute", label: "Hosts", icon: Cpu },
  },
  { ...admin, path: "/cluster/hosts/maintenance", element: <Lazy script={script} page="maintenance" /> },
  { ...admin, path: "/cluster/hosts/aggregates", element: <Lazy script={script} page="aggregates" /> },
  { ...admin, path: "/cluster/hosts/hours", element: <Lazy script={script} page="allHours" /> },
  {
    ...admin,
    path: "/cluster/flavors",
    element: <Lazy script={script} page="flavors" />,
    nav: { group: "Compute", label: "Flavors", icon: Ruler },
  },
];
