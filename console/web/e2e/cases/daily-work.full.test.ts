import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { checkPage, drop, newFolder, openConsole, randomFile, run, settled, startCluster, uploadEnds, visit } from "../harness";
import { everyone, putPolicy } from "../harness/permissions";
import { button, choose, click, follow, shows, submit, submitFails } from "../harness/steps";
import { listKeys, openBucket, putKeys, putPdf, shownNames } from "../harness/storage";

let [cluster] = [];

beforeAll(async () => {
  cluster = await startCluster("--nodes", "1");
});

test("a move loses no file that is in its way, changes meanwhile or cannot be copied", async () => {
  await cluster.createBucket("moves");
  await putKeys(cluster, "moves", ["a/plain", "a/changes", "a/fails", "a/taken", "b/taken"]);
  const page = await openBucket(cluster, "moves");
  await page.route(/\/s3\?/, async (route) => {
    const step = `${route.request().method()} ${new URL(route.request().url()).searchParams.get("key")}`;
    if (step === "DELETE a/changes") await cluster.s3("PUT", "moves/a/changes", { body: "newer" });
    // A slow copy sends its status before its result.
    await (step === "PUT b/fails" ? route.fulfill({ body: "<Error><Code>InternalError</Code></Error>" }) : route.continue());
  });
  await choose(page, "a/", "Rename or move");
  await submitFails(page, { "To path": "b" }, "3 objects could not be moved");
  const contents = (await listKeys(cluster, "moves")).map(async (key) => [key, (await cluster.s3("GET", `moves/${key}`)).text]);
  expect(Object.fromEntries(await Promise.all(contents))).toEqual({
    "a/changes": "newer",
    "a/fails": "a/fails",
    "a/taken": "a/taken",
    "b/changes": "a/changes",
    "b/plain": "a/plain",
    "b/taken": "b/taken",
  });
  await cluster.aws("s3api", "put-bucket-versioning", "--bucket", "moves", "--versioning-configuration", "Status=Suspended");
  await submitFails(page, { "To path": "c" }, "could delete an old version");
});

test("sorting and searching cover all pages, a search stops, and uploads do not hide the pager", async () => {
  await cluster.createBucket("many");
  await putKeys(cluster, "many", [
    ...Array.from({ length: 1010 }, (_, at) => `f${at}`),
    "a/Report",
    "z/report",
    "zz-the-largest",
  ]);
  const page = await openBucket(cluster, "many");
  await drop(page, randomFile(join(newFolder(), "f1"), 9));
  expect(await uploadEnds(page, "Waiting")).toContain("will be lost");
  await page.evaluate(() => scrollTo(0, 1e6));
  const [pager, panel] = [
    await button(page, "Next page").boundingBox(),
    await page.getByRole("region", { name: "Uploads" }).boundingBox(),
  ];
  expect(pager.y + pager.height).toBeLessThan(panel.y);
  await click(page, "Keep existing");
  for (const first of ["f0", "zz-the-largest"]) {
    await follow(page, "Sort by Size");
    await expect.poll(async () => (await shownNames(page))[0]).toBe(first);
  }
  await page.route(/marker=f/, () => {}, { times: 1 });
  await page.getByLabel("Search with subfolders").fill("REPORT");
  await page.keyboard.press("Enter");
  await shows(page, "Reading: 1,000 names. Found 1.");
  await click(page, "Stop");
  await shows(page, "Stopped after 1,000 names. Found 1.");
  await page.reload();
  await expect.poll(() => shownNames(page)).toEqual(["a/Report", "z/report"]);
  await checkPage(page);
});

test("the jump box, the focus on a new page, and a sorted table", async () => {
  const page = await openConsole(cluster);
  await click(page, "Create bucket");
  await submit(page, { Name: "zebra" });
  await page.locator("h1:focus").waitFor();
  await page.keyboard.press("Control+k");
  await page.getByLabel("Page, bucket or project").fill("buck");
  await page.keyboard.press("Enter");
  await follow(page, "Sort by Objects");
  expect((await shownNames(page))[0]).toBe("zebra");
  await page.keyboard.press("Control+k");
  await page.getByLabel("Page, bucket or project").fill("zeb");
  await shows(page, "Enter opens zebra");
});

test("tags, a legal hold, and old versions in the quota", async () => {
  await cluster.s3("PUT", "held", { headers: { "x-amz-bucket-object-lock-enabled": "true" } });
  const put = async (body) => (await cluster.s3("PUT", "held/file", { body })).headers["x-amz-version-id"];
  const versionId = await put("x".repeat(4096));
  await put("new");
  const page = await openBucket(cluster, `held/object?key=file&version=${versionId}`);
  await click(page, "Add tag");
  await submit(page, { Key: "case", Value: "7" });
  await choose(page, null, "Place legal hold");
  await submit(page);
  const headers = async (query) => (await cluster.s3("GET", "held/file", { query })).headers;
  expect(await headers({ versionId })).toMatchObject({ "x-amz-object-lock-legal-hold": "ON", "x-amz-tagging-count": "1" });
  expect(await headers({})).not.toHaveProperty("x-amz-tagging-count");
  await choose(page, versionId, "Delete version");
  await shows(page, /under a legal hold/);
  expect(await button(page, "Delete version").isDisabled()).toBe(true);
  await click(page, "Cancel");
  await choose(page, "case", "Delete");
  await submit(page);
  expect(await headers({ versionId })).not.toHaveProperty("x-amz-tagging-count");

  await visit(page, `/projects/${cluster.project}/buckets/held/settings`);
  await click(page, "Change quota");
  await submit(page, { Size: "1", Unit: "KiB" });
  await shows(page, /^1 object · 3 bytes · 4(\.0)? KiB in old versions$/);
  await shows(page, "Full");
});

test("the URLs of a website and of a public file work", async () => {
  await cluster.createBucket("site");
  await putKeys(cluster, "site", ["index.html", "a b#?"]);
  await putPolicy(cluster, "site", everyone("Allow", "s3:GetObject", "site/*"));
  const page = await openBucket(cluster, "site/settings");
  await click(page, "Change website");
  await submit(page);
  const fetched = async () => run("curl", ["--silent", (await page.getByText(/^http:/).textContent()).trim()]);
  await expect.poll(fetched).toBe("index.html");
  await follow(page, "Objects");
  await follow(page, "a b#?");
  expect(await run("curl", ["--silent", await page.locator("dd", { hasText: "http:" }).textContent()])).toBe("a b#?");
});

test("a PDF is drawn page by page, and HTML under its name is not shown", async () => {
  await cluster.createBucket("papers");
  await putPdf(cluster, "papers/report.pdf", "red", "blue");
  await cluster.s3("PUT", "papers/page.pdf", { body: "<script>throw 1</script>" });
  const page = await openBucket(cluster, "papers");
  const color = () => page.locator("canvas").evaluate((canvas) => [...canvas.getContext("2d").getImageData(700, 900, 1, 1).data]);
  await follow(page, "report.pdf");
  await expect.poll(color).toEqual([255, 0, 0, 255]);
  await checkPage(page);
  await click(page, "Next page");
  await expect.poll(color).toEqual([0, 0, 255, 255]);
  await visit(page, page.url().replace("report", "page"));
  await shows(page, /damaged or protected/);
});

test("Help opens the manual's page for the open one, and its links work", async () => {
  const page = await openConsole(cluster, { path: `/projects/${cluster.project}/usage/statement` });
  const [manual] = await Promise.all([page.context().waitForEvent("page"), page.getByRole("link", { name: "Help" }).click()]);
  await manual.getByRole("heading", { name: "Usage and bills" }).waitFor();
  await settled(manual);
  await checkPage(manual);
  await follow(manual, "admin API");
  await manual.getByRole("heading", { name: "The admin API" }).waitFor();
  await visit(manual, "/manual/..%2F..%2Fapi%2Fsession%3F");
  await shows(manual, /no such page/);
});
