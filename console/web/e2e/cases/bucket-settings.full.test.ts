import type { Page } from "playwright-core";
import { beforeAll, expect, test } from "vitest";
import { allowErrors, type Cluster, checkPage, openConsole, startCluster, visit } from "../harness";
import { button, choose, submit } from "../harness/steps";
import { putKeys } from "../harness/storage";

let cluster: Cluster;
let page: Page;
let bucket: string;

beforeAll(async () => {
  cluster = await startCluster("--nodes", "1");
  page = await openConsole(cluster);
});

async function create(name: string): Promise<void> {
  bucket = name;
  await cluster.createBucket(name);
}

function open(tab: string): Promise<void> {
  return visit(page, `/projects/${cluster.project}/buckets/${bucket}${tab}`);
}

async function s3api(...args: string[]): Promise<Record<string, unknown>> {
  return JSON.parse((await cluster.aws("s3api", ...args, "--bucket", bucket)) || "{}");
}

async function change(label: string, fields: Record<string, string> = {}): Promise<void> {
  await button(page, label).click();
  await submit(page, fields);
}

async function isAbsent(setting: string): Promise<boolean> {
  return (await cluster.s3("GET", bucket, { query: { [setting]: "" }, allow: [404] })).status === 404;
}

function swift(method: string, container: string, token: string): Promise<Response> {
  const url = new URL(`/v1/AUTH_${cluster.project}/${container}`, cluster.info.swift.endpoint);
  return fetch(url, { method, headers: { "x-auth-token": token } });
}

test("versioning and object lock", async () => {
  await create("locked");
  await open("/settings");
  for (const [Status, badge] of Object.entries({ Enabled: "On", Suspended: "Suspended" })) {
    await change("Change versioning");
    await page.getByRole("region", { name: "Versioning" }).getByText(badge, { exact: true }).waitFor();
    expect(await s3api("get-bucket-versioning")).toEqual({ Status });
  }
  await change("Change object lock", {
    "Default retention": "Compliance",
    Period: "2",
    Unit: "Years",
    "Type the name to confirm": bucket,
  });
  await page.getByText("2 years of compliance retention").waitFor();
  await change("Change object lock", { "Default retention": "Governance", "Type the name to confirm": bucket });
  expect((await s3api("get-object-lock-configuration")).ObjectLockConfiguration).toEqual({
    ObjectLockEnabled: "Enabled",
    Rule: { DefaultRetention: { Mode: "GOVERNANCE", Years: 2 } },
  });
  await expect.poll(() => button(page, "Change versioning").count()).toBe(0);
});

test("encryption keeps the block of clients' keys", async () => {
  await create("private");
  const hidden = { BucketKeyEnabled: true, BlockedEncryptionTypes: { EncryptionType: ["SSE-C"] } };
  await s3api("put-bucket-encryption", "--server-side-encryption-configuration", JSON.stringify({ Rules: [hidden] }));
  await open("/settings");
  await page.getByRole("button", { name: "Change encryption" }).click();
  allowErrors(page, /status of 400/);
  await submit(page, { "Encrypt new objects with": "aws:kms", "Key name": "payroll" }, "no key of that name");
  await cluster.admin("keys", "create", "payroll");
  await submit(page);
  expect((await s3api("get-bucket-encryption")).ServerSideEncryptionConfiguration).toEqual({
    Rules: [{ ...hidden, ApplyServerSideEncryptionByDefault: { SSEAlgorithm: "aws:kms", KMSMasterKeyID: "payroll" } }],
  });
  await change("Change encryption", { "Encrypt new objects with": "Off" });
  expect(await isAbsent("encryption")).toBe(true);
  await change("Change encryption", { "Encrypt new objects with": "AES256" });
  expect((await cluster.s3("PUT", "private/a")).headers["x-amz-server-side-encryption"]).toBe("AES256");
});

test("lifecycle rules keep what the form cannot show", async () => {
  await create("logs");
  const And = { Prefix: "a\nb/", Tags: [{ Key: "kind", Value: "log" }], ObjectSizeGreaterThan: 5 };
  const rule = { ID: "tagged", Status: "Enabled", Filter: { And }, Expiration: { Days: 9 } };
  const size = "varies_by_storage_class";
  await s3api(
    "put-bucket-lifecycle-configuration",
    "--lifecycle-configuration",
    JSON.stringify({ Rules: [rule] }),
    "--transition-default-minimum-object-size",
    size,
  );
  await open("/lifecycle");
  await choose(page, "tagged", "Edit");
  await page.getByText("Only tag kind=log, above 5 B.").waitFor();
  await submit(page, { "Delete objects after (days)": "30" });
  await change("Add lifecycle rule", {
    Name: "old",
    "Delete old versions after (days)": "7",
    "Except the newest (versions)": "3",
    "Abort uploads after (days)": "2",
  });
  const added = {
    ID: "old",
    Status: "Enabled",
    Filter: {},
    NoncurrentVersionExpiration: { NoncurrentDays: 7, NewerNoncurrentVersions: 3 },
    AbortIncompleteMultipartUpload: { DaysAfterInitiation: 2 },
  };
  expect(await s3api("get-bucket-lifecycle-configuration")).toEqual({
    TransitionDefaultMinimumObjectSize: size,
    Rules: [{ ...rule, Expiration: { Days: 30 } }, added],
  });
});

test("CORS keeps a rule that was added while the form was open", async () => {
  await create("site");
  await open("/cors");
  await button(page, "Add CORS rule").click();
  await checkPage(page);
  const rule = { ID: "first", AllowedOrigins: ["*"], AllowedMethods: ["HEAD"] };
  await s3api("put-bucket-cors", "--cors-configuration", JSON.stringify({ CORSRules: [rule] }));
  await page.getByLabel("PUT").check();
  await submit(page, {
    Origins: "https://a.test\nhttps://b.test",
    "Allowed request headers": "*",
    "Exposed response headers": "ETag",
  });
  await choose(page, "*", "Edit");
  await submit(page, { "Cache preflight for (seconds)": "0" });
  expect((await s3api("get-bucket-cors")).CORSRules).toEqual([
    { ...rule, MaxAgeSeconds: 0 },
    {
      AllowedOrigins: ["https://a.test", "https://b.test"],
      AllowedMethods: ["GET", "PUT"],
      AllowedHeaders: ["*"],
      ExposeHeaders: ["ETag"],
    },
  ]);
});

test("tags", async () => {
  await create("tagged");
  await open("/settings");
  const TagSet = [
    { Key: "empty", Value: "" },
    { Key: "team", Value: "a + é" },
  ];
  for (const tag of TagSet) await change("Add tag", tag);
  expect(await s3api("get-bucket-tagging")).toEqual({ TagSet });
  for (const { Key } of TagSet) {
    await choose(page, Key, "Delete");
    await submit(page);
  }
  expect(await isAbsent("tagging")).toBe(true);
});

test("a full quota is named as the cause", async () => {
  await create("limited");
  await putKeys(cluster, bucket, ["a"]);
  await open("/settings");
  await change("Change quota", { Size: "1.5", Objects: "1" });
  await open("");
  await choose(page, "a", "Copy");
  await submit(page, { "To path": "b" }, /quota/i);
  await open("/settings");
  await change("Change quota", { Objects: "" });
  const { headers } = await swift("HEAD", bucket, await cluster.token());
  expect(["bytes", "count"].map((name) => headers.get(`x-container-meta-quota-${name}`))).toEqual([String(1.5 * 2 ** 30), null]);
});

test("a container that S3 cannot address is listed without a link, and an existing name is refused", async () => {
  await create("existing");
  await swift("PUT", "My_Photos", await cluster.token());
  await visit(page, `/projects/${cluster.project}/buckets`);
  const row = page.getByRole("row", { name: "My_Photos Swift only" });
  await row.waitFor();
  await expect.poll(() => row.locator("a, button").count()).toBe(0);
  await button(page, "Create bucket").click();
  await page.getByLabel("Versioning").check();
  await submit(page, { Name: "existing" }, "already has a bucket");
  await submit(page, { Name: "fresh" });
  expect((await cluster.s3("GET", "fresh", { query: { versioning: "" } })).text).toContain("Enabled");
});
