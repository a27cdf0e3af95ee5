import { Activity } from "lucide-react";
import type { Area } from "../frame/area";
import { ClusterPage } from "./ClusterPage";

export const area: Area = [
  {
    path: "/cluster",
    element: <ClusterPage />,
    service: "admin",
    action: "cluster:read",
    nav: { group: "Cluster", label: "Overview", icon: Activity },
  },
];
