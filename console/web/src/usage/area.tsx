import { Gauge, ReceiptText } from "lucide-react";
import type { Area } from "../frame/area";
import { Lazy } from "../frame/Lazy";
import { UsagePage } from "./UsagePage";

const script = { name: "usage", load: () => import("./pages") };
const admin = { service: "admin", action: "cluster:read" } as const;

export const area: Area = [
  { action: "compute:get_limits", path: "usage", element: <UsagePage />, nav: { group: "Project", label: "Usage", icon: Gauge } },
  { service: "admin", action: "cluster:read_usage", path: "usage/statement", element: <Lazy script={script} page="statement" /> },
  {
    ...admin,
    path: "/cluster/billing",
    element: <Lazy script={script} page="bills" />,
    nav: { group: "Cluster", label: "Billing", icon: ReceiptText },
  },
  { ...admin, path: "/cluster/billing/prices", element: <Lazy script={script} page="prices" /> },
  { ...admin, path: "/cluster/billing/projects/:id", element: <Lazy script={script} page="bill" /> },
];
