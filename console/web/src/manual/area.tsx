import type { Area } from "../frame/area";
import { Lazy } from "../frame/Lazy";

export const area: Area = [
  { path: "/manual/*", element: <Lazy script={{ name: "manual", load: () => import("./pages") }} page="manual" /> },
];
