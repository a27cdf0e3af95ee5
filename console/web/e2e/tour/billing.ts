import type { Tour } from "../harness";
import { faketime, LAST_MONTH, startBilledCluster } from "../harness/billing";
import { click } from "../harness/steps";

export const tour: Tour = {
  ownCluster: faketime ? () => startBilledCluster(3) : undefined,
  stops: [
    { name: "statement", path: `/projects/:project/usage/statement${faketime ? `?month=${LAST_MONTH}` : ""}` },
    { name: "all", path: `/cluster/billing${faketime ? `?month=${LAST_MONTH}` : ""}` },
    { name: "prices", path: "/cluster/billing/prices" },
    { name: "set-prices", path: "/cluster/billing/prices", open: (page) => click(page, "Set prices") },
  ],
};
