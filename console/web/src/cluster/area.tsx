import { Activity, ScrollText, Server } from "lucide-react";
import type { Area } from "../frame/area";
import { AuditLog } from "./AuditLog";
import { ClusterPage } from "./ClusterPage";
import { Nodes } from "./Nodes";

export const area: Area = [
  {
    path: "/cluster",
    element: <ClusterPage />,
    service: "admin",
    action: "cluster:read",
    nav: { group: "Cluster", label: "Overview", icon: Activity },
  },
  {
    path: "/cluster/nodes",
    element: <Nodes />,
    service: "admin",
    action: "cluster:read",
    nav: { group: "Cluster", label: "Nodes", icon: Server },
  },
  {
    path: "/cluster/audit",
    element: <AuditLog />,
    service: "admin",
    action: "cluster:write",
    nav: { group: "Cluster", label: "Audit log", icon: ScrollText },
  },
];
