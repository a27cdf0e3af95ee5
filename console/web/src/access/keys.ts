import { path, scopedApi } from "../api";

/** What a key is limited to. The empty object limits nothing. */
export interface Limits {
  services?: "all" | "storage";
  buckets?: string[];
  read_only?: boolean;
}

export function describeLimits({ services, buckets, read_only }: Limits = {}): string {
  const what = buckets?.join(", ") ?? (services === "storage" ? "S3 and Swift" : "Everything");
  return read_only ? `${what} (read-only)` : what;
}

interface NewKey {
  scope: string;
  /** The ids of the key's user and project. */
  user: string;
  project: string;
  name: string;
  expiresMs?: number;
  limits: Limits;
}

export interface IssuedKey {
  access: string;
  secret: string;
}

export function keysPath(user: string): string {
  return path`identity/v3/users/${user}/credentials/OS-EC2`;
}

export async function createKey({ scope, user, project, name, expiresMs, limits }: NewKey): Promise<IssuedKey> {
  const api = scopedApi(scope);
  const expires_at = expiresMs === undefined ? undefined : new Date(expiresMs).toISOString();
  const body = { tenant_id: project, name, expires_at, scope: limits };
  type Created = IssuedKey & { expires_at?: string; scope?: Limits };
  const { credential } = await api.send<{ credential: Created }>("POST", keysPath(user), body);
  // An identity service of release 0.2 ignores the expiry, and one of 0.3 the limits.
  if ((expires_at && !credential.expires_at) || (describeLimits(limits) !== describeLimits() && !credential.scope)) {
    await api.send("DELETE", keysPath(user) + path`/${credential.access}`);
    throw new Error("The identity service does not support this kind of key. Ask an administrator to upgrade it.");
  }
  return credential;
}
