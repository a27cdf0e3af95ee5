import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { beforeAll, expect, test, vi } from "vitest";
import {
  allowErrors,
  type Cluster,
  checkPage,
  downloaded,
  drop,
  type FaultyProxy,
  full,
  logIn,
  MIB,
  newestUpload,
  newFolder,
  newPage,
  pick,
  randomFile,
  run,
  type Seen,
  settled,
  startCluster,
  startProxy,
  UPLOAD_MS_MAX,
  uploadEnds,
} from "../harness";
import { choose, click } from "../harness/steps";

let cluster: Cluster;

beforeAll(async () => {
  cluster = await startCluster("--proxy");
});

/** The page of a new versioned bucket, behind a proxy. */
async function open(bucket: string, user = cluster.administrator): Promise<{ page: Page; proxy: FaultyProxy }> {
  await cluster.createBucket(bucket, { versioned: true });
  const proxy = await startProxy(cluster.url);
  const page = await newPage(proxy.url);
  page.on("dialog", (dialog) => dialog.accept());
  allowErrors(page, /^Failed to load resource/);
  await page.goto(`/projects/${cluster.project}/buckets/${bucket}`);
  await logIn(page, user);
  return { page, proxy };
}

const file = (name: string, bytes: number): string => randomFile(join(newFolder(), name), bytes);
const part = ({ query }: Seen): number => Number(query.get("partNumber"));
const isComplete = ({ method, query }: Seen): boolean => method === "POST" && query.has("uploadId");
const confirm = (page: Page, name: string): Promise<void> =>
  page.getByRole("dialog").getByRole("button", { name, exact: true }).click();

/** The files and parts that Halo has accepted, as KEY#PART. */
function accepted(proxy: FaultyProxy): Set<string> {
  const puts = proxy.seen.filter(({ method, status }) => method === "PUT" && status === 200);
  return new Set(puts.map((request) => `${request.query.get("key")}#${part(request)}`));
}

async function count(bucket: string, what: "uploads" | "versions"): Promise<number> {
  return (await cluster.s3("GET", bucket, { query: { [what]: "" } })).text.split("<Key>").length - 1;
}

async function expectStored(object: string, path: string): Promise<void> {
  expect((await cluster.s3("GET", object)).body.equals(readFileSync(path)), object).toBe(true);
}

async function reload(page: Page, proxy: FaultyProxy): Promise<void> {
  await page.reload();
  await page.getByText("An upload was interrupted").waitFor();
  await settled(page);
  proxy.seen = [];
  proxy.fault = () => false;
}

test("a dropped folder survives killed processes and a reload, and comes back byte for byte", async () => {
  const folder = join(newFolder(), "site");
  const [files, bigBytes] = [pick(200, 5000), pick(100, 5120) * MIB];
  for (let n = 0; n < files; n++) randomFile(join(folder, n % 4 ? "pages" : "images/é + ü", `${n}.bin`), (n * 37) % 20_000);
  randomFile(join(folder, "big.bin"), bigBytes);
  const { page, proxy } = await open("main-job");
  const patience = { timeout: UPLOAD_MS_MAX };
  page.setDefaultTimeout(UPLOAD_MS_MAX);
  expect(await page.evaluate(() => isSecureContext)).toBe(false);

  // Part 5 waits for the reload and part 6 for the outage, however fast the others are.
  let isDown = false;
  proxy.fault = async (request) => {
    if (part(request) === 6) await vi.waitUntil(() => isDown, patience);
    return part(request) === 5 && "hold";
  };
  await drop(page, folder);
  await expect.poll(() => accepted(proxy).has("site/big.bin#1"), patience).toBe(true);
  await cluster.kill(2);
  await cluster.kill("proxy");
  isDown = true;
  await newestUpload(page).getByText("Retrying").waitFor();
  await cluster.up();
  await expect.poll(() => accepted(proxy).has("site/big.bin#6"), patience).toBe(true);

  const stored = accepted(proxy);
  await cluster.kill(3);
  await reload(page, proxy);
  await drop(page, folder);
  await uploadEnds(page);
  expect(
    [...accepted(proxy)].filter((sent) => stored.has(sent)),
    "sent twice",
  ).toEqual([]);
  expect(await count("main-job", "uploads")).toBe(0);
  await cluster.up();

  const zip = await downloaded(page, () => choose(page, "site/", "Download as zip"));
  const unzipped = newFolder();
  await run("python3", ["-m", "zipfile", "--extract", zip.path, unzipped]);
  await run("diff", ["-r", folder, unzipped]);
  await run("rm", ["-r", zip.path, unzipped]);

  await choose(page, "site/", "Delete");
  await confirm(page, "Delete");
  await page.getByText("This bucket is empty").waitFor();
  expect((await cluster.s3("GET", "main-job")).text).not.toContain("<Key>");
  await page.getByLabel("Show deleted").check();
  await choose(page, "site/", "Restore");
  await confirm(page, "Restore");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  const synced = newFolder();
  await cluster.aws("s3", "sync", "--quiet", "s3://main-job/site", synced);
  await run("diff", ["-r", folder, synced]);
});

test("a resumed upload resends changed parts, and leaves another client's upload alone", async () => {
  const { page, proxy } = await open("resumed");
  await cluster.s3("POST", "resumed/disk.img", { query: { uploads: "" } });
  const path = file("disk.img", 17 * MIB);
  proxy.fault = (request) => part(request) === 3 && "hold";
  await drop(page, path);
  await expect.poll(() => accepted(proxy).size).toBe(2);
  await reload(page, proxy);
  await page.getByRole("link", { name: "Uploads" }).click();
  await page.getByRole("cell", { name: "This browser" }).waitFor();
  await checkPage(page);
  await page.getByRole("link", { name: "that folder" }).click();
  await page.getByText("This bucket is empty").waitFor();
  writeFileSync(path, "changed", { flag: "r+" });
  await drop(page, path);
  await uploadEnds(page);
  expect(accepted(proxy)).toEqual(new Set(["disk.img#1", "disk.img#3"]));
  await expectStored("resumed/disk.img", path);
  expect(await count("resumed", "uploads")).toBe(1);

  await click(page, "Dismiss disk.img");
  await page.getByRole("link", { name: "Uploads" }).click();
  await page.getByRole("row", { name: "Unknown" }).getByRole("button").click();
  await page.getByRole("menuitem", { name: "Discard" }).click();
  await confirm(page, "Discard");
  await expect.poll(() => count("resumed", "uploads")).toBe(0);
});

test("an object is replaced only on request, even if it appears during the upload", async () => {
  const { page, proxy } = await open("existing");
  const paths = { old: file("old", 6), small: file("small", 6), large: file("large", 9 * MIB) };
  await cluster.s3("PUT", "existing/old", { body: "theirs" });
  proxy.fault = async (request) => {
    const commits = isComplete(request) || (request.method === "PUT" && !part(request));
    if (commits) await cluster.s3("PUT", `existing/${request.query.get("key")}`, { body: "theirs" });
    return false as const;
  };
  await drop(page, ...Object.values(paths));
  expect(await uploadEnds(page, "Waiting")).toContain("3 names are already in use");
  await click(page, "Keep existing");
  await newestUpload(page).getByText("3 skipped").waitFor();
  for (const key of Object.keys(paths)) expect((await cluster.s3("GET", `existing/${key}`)).text).toBe("theirs");
  expect(await count("existing", "uploads")).toBe(0);

  proxy.fault = () => false;
  await drop(page, ...Object.values(paths));
  await newestUpload(page).getByText("stays as an old version").waitFor();
  await click(page, "Replace");
  await newestUpload(page).getByText("3 files uploaded").waitFor();
  for (const [key, path] of Object.entries(paths)) await expectStored(`existing/${key}`, path);
  await drop(page, ...Object.values(paths));
  await newestUpload(page).getByText("3 already there").waitFor();
});

test("pages load while parts hang, and cancelling aborts the upload", async () => {
  const { page, proxy } = await open("cancelled");
  proxy.fault = (request) => part(request) > 0 && "hold";
  await drop(page, file("one", 33 * MIB), file("two", 33 * MIB));
  await expect.poll(() => proxy.seen.filter(part).length).toBe(4);
  await page.getByRole("navigation", { name: "Main" }).getByRole("link", { name: "Buckets" }).click();
  await page.getByRole("table").getByRole("link", { name: "cancelled" }).waitFor();
  expect(await count("cancelled", "uploads")).toBeGreaterThan(0);
  await click(page, "Cancel one and 1 more");
  await uploadEnds(page, "Cancelled");
  expect([await count("cancelled", "uploads"), await count("cancelled", "versions")]).toEqual([0, 0]);
});

test.runIf(full)("cancelling does not call a file skipped if only its response was lost", async () => {
  const { page, proxy } = await open("unconfirmed");
  proxy.fault = ({ method }) => (method === "PUT" ? "lose response" : method === "HEAD" && accepted(proxy).size > 0 && 503);
  await drop(page, file("notes", 9));
  await newestUpload(page).getByText("Retrying").waitFor();
  await click(page, "Cancel notes");
  const text = await uploadEnds(page, "Cancelled");
  expect(text).toContain("1 file may have been uploaded");
  expect(text).not.toContain("skipped");
});

test.runIf(full)("cancelling the second drop of a file keeps the parts of the first", async () => {
  const { page, proxy } = await open("twice");
  const path = file("disk.img", 9 * MIB);
  proxy.fault = (request) => isComplete(request) && "hold";
  for (const drops of [1, 2]) {
    await drop(page, path);
    await expect.poll(() => proxy.seen.filter(isComplete).length).toBe(drops);
  }
  await newestUpload(page).getByRole("button", { name: "Cancel" }).click();
  await uploadEnds(page, "Cancelled");
  const uploadId = proxy.seen.find(isComplete)?.query.get("uploadId") ?? "";
  expect((await cluster.s3("GET", "twice/disk.img", { query: { uploadId } })).text).toContain("<PartNumber>2<");
  expect(await count("twice", "uploads")).toBe(1);
});

test.runIf(full)("damaged bodies and lost responses leave one correct version", async () => {
  const { page, proxy } = await open("lossy");
  const paths = { small: file("small", 999), large: file("large", 9 * MIB) };
  proxy.fault = (request) => {
    const attempt = proxy.seen.filter(
      ({ method, query }) => method === request.method && `${query}` === `${request.query}`,
    ).length;
    if (request.method === "PUT") return attempt === 1 ? "damage" : attempt === 2 && "lose response";
    return isComplete(request) && attempt === 1 && "lose response";
  };
  await drop(page, ...Object.values(paths));
  expect(await uploadEnds(page)).toContain("2 files uploaded");
  for (const [key, path] of Object.entries(paths)) await expectStored(`lossy/${key}`, path);
  expect([await count("lossy", "uploads"), await count("lossy", "versions")]).toEqual([0, 2]);
});

test.runIf(full)("a proxy's limit, a full quota and a lost role are named, and the files are kept for another try", async () => {
  const user = await cluster.createUser("deploy", "member", cluster.project);
  const { page, proxy } = await open("limited", user);
  const path = file("video.mp4", 9 * MIB);
  const failsWith = (text: string | RegExp): Promise<void> => newestUpload(page).getByRole("alert").getByText(text).waitFor();
  proxy.fault = ({ bytes }) => bytes > MIB && 413;
  await drop(page, path);
  await failsWith("limits the size of requests");
  await click(page, "Show files");
  await page.getByRole("dialog").getByText("video.mp4").waitFor();
  await checkPage(page);
  await confirm(page, "Done");

  proxy.fault = ({ bytes }) => bytes > MIB && "cut";
  await click(page, "Try again");
  await failsWith("may limit the size of requests");

  proxy.fault = () => false;
  const probe = async (): Promise<number> => (await cluster.s3("PUT", "limited/probe", { body: "12", allow: [403] })).status;
  await cluster.admin("quota", "set", "--bucket", "limited", "--bytes", "1");
  await expect.poll(probe).toBe(403);
  await click(page, "Try again");
  await failsWith("quota of this bucket or its project is full");
  await checkPage(page);

  await cluster.admin("quota", "set", "--bucket", "limited", "--bytes", "none");
  await expect.poll(probe).toBe(200);
  await click(page, "Try again");
  await newestUpload(page).getByText("1 file uploaded").waitFor();
  await expectStored("limited/video.mp4", path);
  expect((await cluster.s3("HEAD", "limited/video.mp4")).headers["content-type"]).toBe("video/mp4");

  await settled(page);
  await cluster.setRole("DELETE", user.id, "member", `projects/${cluster.project}`);
  await expect.poll(() => page.evaluate(async (id) => (await fetch(`/api/p-${id}/buckets`)).status, cluster.project)).toBe(403);
  await drop(page, file("late", 1));
  await failsWith(/role/);
  await page.reload();
  await page
    .getByRole("region", { name: "Uploads" })
    .getByText(/role.* Add late to/)
    .waitFor();
});

test.runIf(full)("the button takes files and folders, and names are stored exactly", async () => {
  const { page } = await open("names");
  await page.goto(`${page.url()}?prefix=${encodeURIComponent("../a//")}`);
  const folder = join(newFolder(), "odd");
  const names = ["<img src=x>", "a%2f+b&key=c", "quo\"te's", "line\nbreak", "\u202egpj.exe"];
  const paths = names.map((name) => randomFile(join(folder, name), 10));
  for (const [kind, chosen, parent] of [
    ["Files", paths, ""],
    ["Folder", folder, "odd/"],
  ] as const) {
    await click(page, "Upload");
    const [chooser] = await Promise.all([page.waitForEvent("filechooser"), page.getByRole("menuitem", { name: kind }).click()]);
    await chooser.setFiles(chosen);
    await expect.poll(() => count("names", "versions")).toBe(parent ? 10 : 5);
    for (const name of names) await expectStored(`names/../a//${parent}${name}`, join(folder, name));
  }

  const deep = join(newFolder(), "deep");
  randomFile(join(deep, ...Array(5).fill("x".repeat(210))), 1);
  mkdirSync(join(deep, "empty"));
  await drop(page, deep);
  await newestUpload(page).getByText("longer than 1,024 bytes").waitFor();
  await cluster.s3("HEAD", "names/../a//deep/empty/");
});
