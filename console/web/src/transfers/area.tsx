import { ArrowLeftRight } from "lucide-react";
import type { Area } from "../frame/area";
import { Page } from "../ui";
import { Endpoints } from "./Endpoints";
import { ImportList } from "./ImportList";
import { Queues } from "./Queues";

export const area: Area = [
  {
    path: "/transfers",
    element: (
      <Page title="Transfers">
        <ImportList />
        <Queues />
        <Endpoints />
      </Page>
    ),
    service: "admin",
    action: "cluster:read",
    nav: { group: "Cluster", label: "Transfers", icon: ArrowLeftRight },
  },
];
