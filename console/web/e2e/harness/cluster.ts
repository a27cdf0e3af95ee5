import { randomUUID } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { type Response, type S3Account, type S3Options, send, sendS3 } from "./http";
import { run } from "./programs";
import { canRunVms, newFolder, settings } from "./settings";

export interface Login {
  name: string;
  password: string;
}

export interface User extends Login {
  id: string;
  /** The project's id. */
  project: string;
}

type Service = "identity" | "image" | "compute" | "network" | "load_balancer" | "volume" | "admin";

/** The output of `halo up --json`. */
interface Info extends Record<Exclude<Service, "identity"> | "swift", { endpoint: string }> {
  console: { url: string; urls: string[] };
  s3: S3Account & { endpoints: string[] };
  ec2: { endpoint: string };
  keystone: { auth_url: string; user: string; password: string; project: string; clouds_file: string; cloud: string };
  processes: { role: string; node: number; pid: number; data: string }[];
}

interface ApiOptions {
  as?: User;
  headers?: Record<string, string>;
}

/** Runs `halo up` with these flags, on free ports. The runner stops the cluster when the case ends. */
export async function startCluster(...flags: string[]): Promise<Cluster> {
  const data = newFolder("cluster");
  if (flags.includes("--compute")) {
    if (!canRunVms) throw new Error("VMs cannot run in this case: use test.runIf(canRunVms)");
    // The host offers this much, however little of this computer's disk is free.
    mkdirSync(join(data, "agent"), { mode: 0o700 });
    writeFileSync(join(data, "agent/agent.toml"), "disk_gib = 50\n");
  }
  return new Cluster(data, await up(data, flags.includes("--port-base") ? flags : ["--port-base", "0", ...flags]));
}

async function up(data: string, flags: string[]): Promise<Info> {
  return JSON.parse(await run(settings.halo, ["up", "--detach", "--json", "--data", data, ...flags]));
}

function withSettings(toml: string, section: string, lines: string): string {
  const heading = `[${section}]\n`;
  const replaced = new RegExp(`^(${lines.match(/^\w+/gm)?.join("|")}) = (\\[[^\\]]*\\]|.*)`, "gm");
  const edit = (part: string): string => `${heading}${lines}\n${part.slice(heading.length).replace(replaced, "")}`;
  return toml
    .split(/^(?=\[)/m)
    .map((part) => (part.startsWith(heading) ? edit(part) : part))
    .join("");
}

/** A killed process may remain as a zombie, but holds no port or lock once its other threads have ended. */
function threads(pid: number): number {
  try {
    return readdirSync(`/proc/${pid}/task`).length;
  } catch {
    return 0;
  }
}

/** A running cluster, reached through its public ports and never through the console. */
export class Cluster {
  readonly data: string;
  info: Info;
  private readonly tokens = new Map<string, string>();

  constructor(data: string, info: Info) {
    this.data = data;
    this.info = info;
  }

  /** The console's origin. */
  get url(): string {
    return new URL(this.info.console.url).origin;
  }

  /** The id of the first project, which `s3`, `aws` and `api` act on. */
  get project(): string {
    return this.info.keystone.project;
  }

  get administrator(): Login {
    return { name: this.info.keystone.user, password: this.info.keystone.password };
  }

  /** Starts the processes that are not running. */
  async up(...flags: string[]): Promise<void> {
    this.info = await up(this.data, flags);
  }

  async down(): Promise<void> {
    await this.halo("down");
  }

  /** Restarts the cluster with these `key = value` lines set in a section, wherever a process has that section. */
  async configure(section: string, lines: string): Promise<void> {
    await this.down();
    for (const { data } of this.info.processes) {
      for (const name of readdirSync(data).filter((name) => name.endsWith(".toml"))) {
        const file = join(data, name);
        writeFileSync(file, withSettings(readFileSync(file, "utf8"), section, lines));
      }
    }
    await this.up();
  }

  /** Sends SIGKILL to a storage node, or to every process with a role such as "proxy". */
  async kill(target: number | string): Promise<void> {
    const victims = this.info.processes.filter(({ role, node }) =>
      typeof target === "number" ? node === target && role.includes("storage") : role.includes(target),
    );
    expect(victims, `processes of ${target}`).not.toEqual([]);
    for (const { pid } of victims) process.kill(pid, "SIGKILL");
    this.info.processes = this.info.processes.filter((process) => !victims.includes(process));
    await expect.poll(() => victims.every(({ pid }) => threads(pid) <= 1)).toBe(true);
  }

  halo(...args: string[]): Promise<string> {
    return run(settings.halo, args, { env: { HALO_DATA: this.data } });
  }

  /** The output of `halo admin … --json`. */
  async admin<T>(...args: string[]): Promise<T> {
    return JSON.parse(await this.halo("admin", ...args, "--json"));
  }

  /** Variables for aws, restic, rclone (remote `halo:`) and openstack. */
  get env(): Record<string, string> {
    const { s3, keystone } = this.info;
    return {
      AWS_ACCESS_KEY_ID: s3.access_key,
      AWS_SECRET_ACCESS_KEY: s3.secret_key,
      AWS_DEFAULT_REGION: s3.region,
      AWS_ENDPOINT_URL: s3.endpoint,
      RESTIC_PASSWORD: "only for tests",
      RCLONE_CONFIG_HALO_TYPE: "s3",
      RCLONE_CONFIG_HALO_PROVIDER: "Other",
      RCLONE_CONFIG_HALO_ACCESS_KEY_ID: s3.access_key,
      RCLONE_CONFIG_HALO_SECRET_ACCESS_KEY: s3.secret_key,
      RCLONE_CONFIG_HALO_ENDPOINT: s3.endpoint,
      RCLONE_CONFIG_HALO_REGION: s3.region,
      OS_CLIENT_CONFIG_FILE: keystone.clouds_file,
      OS_CLOUD: keystone.cloud,
      ...(s3.ca_file ? { SSL_CERT_FILE: s3.ca_file } : {}),
    };
  }

  aws(...args: string[]): Promise<string> {
    const ca = this.info.s3.ca_file;
    return run("aws", ca ? ["--ca-bundle", ca, ...args] : args, { env: this.env });
  }

  restic(bucket: string, ...args: string[]): Promise<string> {
    return run("restic", ["--repo", `s3:${this.info.s3.endpoint}/${bucket}`, ...args], { env: this.env });
  }

  rclone(...args: string[]): Promise<string> {
    return run("rclone", args, { env: this.env });
  }

  /** A signed S3 request for "bucket" or "bucket/key". `account` replaces the cluster's first key. */
  s3(method: string, resource: string, options: S3Options & { account?: Partial<S3Account> } = {}): Promise<Response> {
    return sendS3({ ...this.info.s3, ...options.account }, method, resource, options);
  }

  rootKey(project = this.project): Promise<{ access_key: string; secret_key: string; account: string }> {
    return this.admin("key", "create", "--project", project, "--root");
  }

  iam(account: Partial<S3Account>, Action: string, fields: Record<string, string>): Promise<Response> {
    const body = String(new URLSearchParams({ Action, Version: "2010-05-08", ...fields }));
    return this.s3("POST", "", {
      account,
      service: "iam",
      body,
      headers: { "content-type": "application/x-www-form-urlencoded" },
    });
  }

  async createBucket(name: string, { versioned = false } = {}): Promise<void> {
    await this.s3("PUT", name);
    const body = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>";
    if (versioned) await this.s3("PUT", name, { query: { versioning: "" }, body });
  }

  /** A request that must succeed, by default as the administrator. The body is JSON or bytes. */
  async api<T>(service: Service, method: string, path: string, body?: object, options: ApiOptions = {}): Promise<T> {
    const token = await this.token(options.as);
    const { text } = await this.request(service, method, path, body, { "x-auth-token": token, ...options.headers });
    return JSON.parse(text || "null");
  }

  async createProject(name: string): Promise<string> {
    const body = { project: { name } };
    return (await this.api<{ project: { id: string } }>("identity", "POST", "/v3/projects", body)).project.id;
  }

  /** A user with a role on a project, by default a new project of the same name. */
  async createUser(name: string, role = "member", projectId?: string): Promise<User> {
    const [password, project] = [randomUUID(), projectId ?? (await this.createProject(name))];
    const body = { user: { name, password, default_project_id: project } };
    const { user } = await this.api<{ user: { id: string } }>("identity", "POST", "/v3/users", body);
    await this.setRole("PUT", user.id, role, `projects/${project}`);
    return { id: user.id, name, password, project };
  }

  /** Grants or revokes a role on "system", "domains/ID" or "projects/ID". */
  async setRole(method: "PUT" | "DELETE", userId: string, role: string, scope: string): Promise<void> {
    const { roles } = await this.api<{ roles: { id: string }[] }>("identity", "GET", `/v3/roles?name=${role}`);
    await this.api("identity", method, `/v3/${scope}/users/${userId}/roles/${roles[0]?.id}`);
  }

  async token(user: Omit<User, "id"> = { ...this.administrator, project: this.project }): Promise<string> {
    const known = this.tokens.get(JSON.stringify(user));
    if (known) return known;
    const password = { user: { name: user.name, password: user.password, domain: { id: "default" } } };
    const auth = { identity: { methods: ["password"], password }, scope: { project: { id: user.project } } };
    const token = String((await this.request("identity", "POST", "/v3/auth/tokens", { auth })).headers["x-subject-token"]);
    this.tokens.set(JSON.stringify(user), token);
    return token;
  }

  private request(service: Service, method: string, path: string, content?: object, more = {}): Promise<Response> {
    const origin = service === "identity" ? this.info.keystone.auth_url : this.info[service].endpoint;
    const isBytes = content instanceof Uint8Array;
    const headers = { "content-type": isBytes ? "application/octet-stream" : "application/json", ...more };
    return send(origin, { method, path, headers, body: isBytes ? content : JSON.stringify(content) }, this.info.s3.ca_file);
  }
}
