import { type UseQueryOptions, type UseQueryResult, useQuery } from "@tanstack/react-query";
import { createContext, use } from "react";
import { browserStore } from "../ui/stored";
import { Api } from "./client";

export type Service = "s3" | "swift" | "identity" | "admin" | "image" | "compute" | "network" | "load-balancer" | "volume";

export interface Project {
  id: string;
  name: string;
  domain: string;
  scope: string;
}

export interface Session {
  user: { id: string; name: string; domain: { id: string; name: string }; local: boolean };
  projects: Project[];
  default_project: string | null;
  admin: { scope: string; actions: string[]; domain_id: string | null } | null;
  services: Service[];
  s3: { endpoint: string; region: string; private_ca: boolean };
  website_domain: string | null;
  /** For single sign-on: when the user's keys stop working without another login. */
  access_until_ms: number | null;
  identity_url: string;
  ec2_url: string | null;
  version: string;
}

/** What the user may do on a project or as an administrator, and the client for it. */
export interface Scope {
  api: Api;
  /** Takes an action of identity/src/policy.rs, such as "s3:write_object". */
  can: (action: string) => boolean;
}

interface Current {
  session: Session;
  project?: Project;
  roles: string[];
  page: Scope;
  admin: Scope;
}

export const CurrentContext = createContext<Current | null>(null);
export const sessionApi = new Api("/api");

function useCurrent(): Current {
  const current = use(CurrentContext);
  if (!current) throw new Error("this component must be inside the frame");
  return current;
}

export function useSession(): Session {
  return useCurrent().session;
}

export function projectUrl(project: Pick<Project, "id">): string {
  return `/projects/${encodeURIComponent(project.id)}`;
}

/** The project of a project page, with the user's roles on it. `url` starts its pages' URLs. */
export function useProject(): Project & { url: string; roles: string[] } {
  const { project, roles } = useCurrent();
  if (!project) throw new Error("this page needs a project");
  return { ...project, roles, url: projectUrl(project) };
}

/** The page's client: for the project below /projects, otherwise that of `useAdmin`. */
export function useApi(): Api {
  return useCurrent().page.api;
}

export function useCan(): Scope["can"] {
  return useCurrent().page.can;
}

/** The user's administrative scope. Other users get an unscoped client and no actions. */
export function useAdmin(): Scope {
  return useCurrent().admin;
}

/** Loads data with the page's client, or with `options.api`. The scope is added to the key. */
export function useData<T>(
  key: readonly unknown[],
  load: (api: Api) => Promise<T>,
  options: Omit<UseQueryOptions<T>, "queryKey" | "queryFn"> & { api?: Api } = {},
): UseQueryResult<T> {
  const pageApi = useApi();
  const { api = pageApi, ...rest } = options;
  return useQuery<T>({ queryKey: [api.base, ...key], queryFn: ({ signal }) => load(new Api(api.base, signal)), ...rest });
}

export async function logOut(): Promise<void> {
  await sessionApi.send("DELETE", "session");
  browserStore.setItem("logged-out", "1");
  // A reload leaves nothing of this user in memory.
  location.assign("/");
}
