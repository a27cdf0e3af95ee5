import type { Cluster, Tour } from "../harness";
import { choose, click } from "../harness/steps";
import { putKeys } from "../harness/storage";
import { addRemote, addWebhook, createPair, putRules } from "../harness/transfers";

const BUCKET = "/projects/:project/buckets/letters";

async function fill(cluster: Cluster): Promise<void> {
  await addRemote(cluster, "west");
  await addWebhook(cluster, "indexer");
  await createPair(cluster, "letters");
  await putKeys(cluster, "letters", ["january.txt", "february.txt"]);
  await cluster.admin("import", "start", "west", "letters", "--to", "old-letters", "--wait");
  await putRules(cluster, "letters", "west/letters-west", "indexer");
}

export const tour: Tour = {
  fill,
  stops: [
    { name: "overview", path: "/transfers", empty: true },
    { name: "finish", path: "/transfers", open: (page) => choose(page, "old-letters", "Finish") },
    { name: "replication", path: `${BUCKET}/replication`, open: (page) => click(page, "Add replication rule") },
    { name: "notifications", path: `${BUCKET}/notifications`, open: (page) => click(page, "Add notification rule") },
  ],
};
