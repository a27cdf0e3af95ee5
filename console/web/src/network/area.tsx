import { Globe, Network, Router, Shield, Split } from "lucide-react";
import type { Area } from "../frame/area";
import { Lazy } from "../frame/Lazy";
import { FloatingIps } from "./FloatingIps";
import { GroupPage, Groups } from "./Groups";
import { NetworkPage, Networks } from "./Networks";
import { RouterPage, Routers } from "./Routers";

const access = { service: "network", action: "network:get" } as const;
const balancing = { ...access, service: "load-balancer" } as const;
const script = { name: "balancers", load: () => import("./balancers/pages") };
const group = "Network";

export const area: Area = [
  { ...access, path: "networks", element: <Networks />, nav: { group, label: "Networks", icon: Network } },
  { ...access, path: "networks/:network", element: <NetworkPage /> },
  { ...access, path: "routers", element: <Routers />, nav: { group, label: "Routers", icon: Router } },
  { ...access, path: "routers/:router", element: <RouterPage /> },
  { ...access, path: "floating-ips", element: <FloatingIps />, nav: { group, label: "Floating IPs", icon: Globe } },
  { ...access, path: "security-groups", element: <Groups />, nav: { group, label: "Security groups", icon: Shield } },
  { ...access, path: "security-groups/:group", element: <GroupPage /> },
  {
    ...balancing,
    path: "load-balancers",
    element: <Lazy script={script} page="list" />,
    nav: { group, label: "Load balancers", icon: Split },
  },
  { ...balancing, path: "load-balancers/:balancer", element: <Lazy script={script} page="balancer" /> },
];
