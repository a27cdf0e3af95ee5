import { area as access } from "../access/area";
import { area as cluster } from "../cluster/area";
import { area as compute } from "../compute/area";
import { area as images } from "../images/area";
import { area as manual } from "../manual/area";
import { area as network } from "../network/area";
import { area as permissions } from "../permissions/area";
import { area as storage } from "../storage/area";
import { area as transfers } from "../transfers/area";
import { area as usage } from "../usage/area";
import { area as volumes } from "../volumes/area";
import type { PageRoute } from "./area";

/** Within a sidebar group, entries appear in this order. */
export const PAGES: PageRoute[] = [
  ...storage,
  ...cluster,
  ...transfers,
  ...compute,
  ...volumes,
  ...images,
  ...network,
  ...usage,
  ...access,
  ...permissions,
  ...manual,
];
