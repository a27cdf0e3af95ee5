import type { Page } from "playwright-core";
import type { Cluster } from "./cluster";

/** What each file in e2e/tour exports as `tour`. It must work without the other files' data. */
export interface Tour {
  /** Whether the cluster should run VMs, where that is possible. */
  vms?: boolean;
  /** Creates the sample data. */
  fill?: (cluster: Cluster) => Promise<void>;
  /** Its stops are visited there, instead of in the cluster that the others share. */
  ownCluster?: () => Promise<Cluster>;
  stops: Stop[];
}

/** A page or dialog, as the administrator sees it. */
export interface Stop {
  /** Part of the screenshot's file name. */
  name: string;
  /** ":project" stands for the first project. */
  path: string | ((cluster: Cluster) => string | Promise<string>);
  /** Opens a dialog or follows a link, once the page has loaded. */
  open?: (page: Page, cluster: Cluster) => Promise<unknown>;
  /** Also visited before there is sample data. */
  empty?: boolean;
  /** Also visited after a disk has failed. */
  failedDisk?: boolean;
  /** Skipped where VMs cannot run. */
  vms?: boolean;
  loggedOut?: boolean;
  /** Exists only at this width. */
  width?: 1440 | 390;
}
