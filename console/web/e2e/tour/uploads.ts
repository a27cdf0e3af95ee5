import { join } from "node:path";
import type { Page } from "playwright-core";
import { drop, MIB, newestUpload, newFolder, randomFile, type Tour, uploadEnds } from "../harness";

const path = "/projects/:project/buckets/incoming";

/** Otherwise the later stops would show that this upload was interrupted. */
function forget(page: Page): Promise<void> {
  return page.evaluate(() => addEventListener("pagehide", () => sessionStorage.clear()));
}

async function dropExisting(page: Page): Promise<void> {
  await forget(page);
  await drop(page, randomFile(join(newFolder(), "inventory.csv"), 48_000));
  await uploadEnds(page, "Waiting");
}

export const tour: Tour = {
  async fill(cluster) {
    await cluster.createBucket("incoming");
    await cluster.s3("PUT", "incoming/inventory.csv", { body: "rack,node,disks\n" });
    await cluster.s3("POST", "incoming/exports/warehouse.parquet", { query: { uploads: "" } });
  },
  stops: [
    { name: "unfinished", path: `${path}/uploads` },
    {
      name: "panel",
      path,
      async open(page) {
        await dropExisting(page);
        const folder = join(newFolder(), "site-survey");
        for (let n = 1; n <= 4; n++) randomFile(join(folder, `rack-${n}.jpg`), MIB);
        // This request never ends, so the upload stays in progress.
        await page.route(/rack-4\.jpg/, () => {}, { times: 1 });
        await drop(page, folder);
        await newestUpload(page).getByText("3 of 4 files").waitFor();
      },
    },
    {
      name: "replace",
      path,
      async open(page) {
        await dropExisting(page);
        await page.getByRole("button", { name: "Show names" }).click();
      },
    },
  ],
};
