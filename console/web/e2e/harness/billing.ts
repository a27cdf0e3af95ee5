import { existsSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { Cluster } from "./cluster";
import { addVolume } from "./compute";
import { send } from "./http";
import { run } from "./programs";
import { newFolder, settings } from "./settings";

const DAY_MS = 86_400_000;
const now = new Date();
const START_MS = Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - 1);

export const LAST_MONTH = new Date(START_MS).toISOString().slice(0, 7);
export const faketime = readdirSync("/usr/lib")
  .map((folder) => `/usr/lib/${folder}/faketime/libfaketimeMT.so.1`)
  .find(existsSync);

/** A cluster whose clock has run through the last month. Each stage stores 8 MiB, reads them, and adds a volume. */
export async function startBilledCluster(stages: number): Promise<Cluster> {
  const [data, file] = [newFolder("cluster"), join(newFolder(), "clock")];
  const setClock = (ms: number): void => {
    writeFileSync(`${file}.new`, `+${Math.round((ms + 300_000 - Date.now()) / 1000)}\n`.replace("+-", "-"));
    renameSync(`${file}.new`, file);
  };
  setClock(START_MS);
  const env = {
    LD_PRELOAD: String(faketime),
    FAKETIME_TIMESTAMP_FILE: file,
    FAKETIME_CACHE_DURATION: "1",
    FAKETIME_DONT_FAKE_MONOTONIC: "1",
    NO_FAKE_STAT: "1",
  };
  const up = () => run(settings.halo, ["up", "--detach", "--json", "--data", data, "--nodes", "1", "--port-base", "0"], { env });
  const info = JSON.parse(await up());
  for (let stage = 1; stage <= stages; stage++) {
    // The last stage's token has expired.
    const cluster = new Cluster(data, info);
    await cluster.admin(
      "prices",
      "set",
      "--from",
      `${LAST_MONTH}-01`,
      "--currency",
      "EUR",
      "storage.STANDARD=0.01",
      "sent=0.64",
      "volume=0.0001",
    );
    const headers = { "x-auth-token": await cluster.token() };
    const swift = (method: string, path: string, body?: Buffer) =>
      send(info.swift.endpoint, { method, path: `/v1/AUTH_${cluster.project}/${path}`, headers, body });
    await swift("PUT", "backups");
    await swift("PUT", `backups/${stage}`, Buffer.alloc(8 << 20));
    for (let read = 0; read < 2 * stage; read++) await swift("GET", `backups/${stage}`);
    await addVolume(cluster, { size: 100 });
    // Counts that were still in memory could miss their month.
    await cluster.down();
    setClock(stage === stages ? Date.UTC(now.getUTCFullYear(), now.getUTCMonth()) : START_MS + stage * 9 * DAY_MS);
    await up();
    const reached = async (): Promise<boolean> => {
      // A write gives the cluster its new time sooner than its own timer would.
      await cluster.admin("key", "create", "--project", cluster.project).catch(() => {});
      await cluster.admin("clock", "accept", "--force").catch(() => {});
      const { closed, until } = await cluster.admin<{ closed: boolean; until: string }>("usage", "--month", LAST_MONTH);
      return closed || (stage < stages && Date.parse(until) === START_MS + stage * 9 * DAY_MS);
    };
    await expect.poll(reached, { timeout: 180_000, interval: 2000 }).toBe(true);
  }
  return new Cluster(data, info);
}
