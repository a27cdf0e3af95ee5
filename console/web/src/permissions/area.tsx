import { Globe, ShieldCheck } from "lucide-react";
import type { Area } from "../frame/area";
import { Lazy } from "../frame/Lazy";

const script = { name: "permissions", load: () => import("./pages") };
const storage = { service: "s3", action: "s3:read_bucket" } as const;
const iam = { service: "s3", action: "iam:manage" } as const;

export const area: Area = [
  { ...storage, path: "buckets/:bucket/permissions", element: <Lazy script={script} page="bucket" /> },
  {
    ...storage,
    path: "public",
    element: <Lazy script={script} page="public" />,
    nav: { group: "Storage", label: "Public access", icon: Globe },
  },
  {
    ...iam,
    path: "iam",
    element: <Lazy script={script} page="users" />,
    nav: { group: "Project", label: "IAM", icon: ShieldCheck },
  },
  ...(["user", "groups", "group", "roles", "role", "policies", "policy"] as const).map((page) => ({
    ...iam,
    path: `iam/${page}`,
    element: <Lazy script={script} page={page} />,
  })),
  {
    path: "/access/public",
    element: <Lazy script={script} page="allPublic" />,
    service: "admin",
    action: "cluster:read",
  },
];
