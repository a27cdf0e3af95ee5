import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { Cluster } from "./cluster";
import { newFolder } from "./settings";

/** Makes the cluster its own remote. */
export async function addRemote(cluster: Cluster, name: string): Promise<void> {
  const { endpoint, access_key, secret_key, ca_file } = cluster.info.s3;
  const file = join(newFolder("remote"), "secret");
  writeFileSync(file, secret_key, { mode: 0o600 });
  const flags = ["--access-key", access_key, "--secret-file", file, ...(ca_file ? ["--ca-file", ca_file] : [])];
  await cluster.admin("remote", "add", name, endpoint, "--kind", "halo", ...flags, "--project", cluster.project);
}

/** A bucket, and NAME-west for its replicas. */
export async function createPair(cluster: Cluster, name: string): Promise<void> {
  for (const bucket of [name, `${name}-west`]) await cluster.createBucket(bucket, { versioned: true });
  await cluster.admin("replication", "allow", `${name}-west`, "--access-key", cluster.info.s3.access_key);
}

/** A target that answers with `status`, until the case ends. */
export async function addWebhook(cluster: Cluster, name: string): Promise<{ status: number }> {
  const webhook = { status: 200 };
  const server = createServer((request, response) => request.resume().on("end", () => response.writeHead(webhook.status).end()));
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  const { port } = server.address() as AddressInfo;
  await cluster.admin("target", "add", name, `http://127.0.0.1:${port}`, "--project", cluster.project);
  return webhook;
}

/** A replication and a notification rule named "scans", with parts that the forms do not have. */
export async function putRules(cluster: Cluster, bucket: string, destination: string, target: string): Promise<void> {
  const replication = `<ReplicationConfiguration><Role>arn:aws:iam::123456789012:role/copy</Role><Rule>
    <ID>scans</ID><Priority>1</Priority><Status>Enabled</Status><Filter><Tag><Key>kind</Key><Value>scan</Value></Tag></Filter>
    <DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication>
    <Destination><Bucket>arn:aws:s3:::${destination}</Bucket><StorageClass>STANDARD</StorageClass></Destination>
    </Rule></ReplicationConfiguration>`;
  const notification = `<NotificationConfiguration><QueueConfiguration>
    <Id>scans</Id><Queue>arn:minio:sqs::${target}:webhook</Queue><Event>s3:ObjectCreated:Copy</Event>
    </QueueConfiguration></NotificationConfiguration>`;
  for (const [name, body] of Object.entries({ replication, notification }))
    await cluster.s3("PUT", bucket, { query: { [name]: "" }, body });
}
