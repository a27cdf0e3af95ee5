import type { UseQueryResult } from "@tanstack/react-query";
import { type Api, type Query, unreachable, useData } from "../api";
import type { Overview, Traffic } from "../api/admin.generated";

const RESPONSE_MS_MAX = 20_000;
/** Another process may serve a copy from before a change for this long. */
const FRESH_MS = 10_000;
let freshUntil = 0;

/** A request that hangs must not leave "healthy" on the page. */
export function poll<T>(api: Api, path: string, query?: Query): Promise<T> {
  const signal = AbortSignal.timeout(RESPONSE_MS_MAX);
  return api.json<T>("GET", `admin/v1/${path}`, { query, signal }).catch((error: unknown) => {
    throw signal.aborted ? unreachable() : error;
  });
}

// The intervals equal the lifetimes of the server's caches.
export function useOverview(): UseQueryResult<Overview> {
  const load = (api: Api): Promise<Overview> => poll(api, "overview", { fresh: performance.now() < freshUntil });
  return useData(["overview"], load, { refetchInterval: 3000, retry: false, gcTime: 10_000 });
}

export function useTraffic(): UseQueryResult<Traffic> {
  return useData(["traffic"], (api) => poll(api, "traffic"), { refetchInterval: 10_000 });
}

export function change<T>(api: Api, path: string, json: object = {}, query?: Query): Promise<T> {
  return api.json<T>("POST", `admin/v1/${path}`, { json, query }).finally(() => {
    freshUntil = performance.now() + FRESH_MS;
  });
}
