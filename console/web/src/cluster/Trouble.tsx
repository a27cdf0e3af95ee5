// The cluster's health on every page.
import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { useLocation } from "react-router";
import { queries, sessionApi } from "../api";
import type { FullStatus, NodeLine } from "../api/admin.generated";
import { Button, Notice } from "../ui";
import { Advice, problemsOf } from "./Health";
import { downSince, START_NODE, verdictOf } from "./verdict";

const POLL_MS = 10_000;

/** Only those who may read the cluster's status get it, or during an outage the nodes. */
type Health = { available?: boolean; status?: FullStatus | null; nodes?: NodeLine[] | null; isSilent?: true };

async function load({ signal }: { signal: AbortSignal }): Promise<Health> {
  const health = await sessionApi.json<Health>("GET", "health", { signal });
  const isBack = health.available && queries.getQueryData<Health>(["health"])?.available === false;
  if (isBack) void queries.invalidateQueries({ predicate: ({ queryKey }) => queryKey[0] !== "health" });
  return health;
}

/** The application polls, and its pages only read. */
export function useHealth(polls = false): Health | undefined {
  const options = { enabled: polls, refetchInterval: POLL_MS, staleTime: "static", retry: false } as const;
  const { data, error } = useQuery({ queryKey: ["health"], queryFn: load, ...options });
  return error ? data && { isSilent: true } : data;
}

export function Outage(): ReactNode {
  const health = useHealth();
  if (health?.isSilent)
    return (
      <Notice tone="warn">This console’s node does not respond. Check your network, or open the console on another node.</Notice>
    );
  if (health?.available !== false) return null;
  const down = health.nodes?.filter(({ up }) => !up) ?? [];
  const remedy = `${down.length > 0 ? START_NODE : ""} \`halo admin status\` on a running node has the details.`;
  return (
    <Notice tone="bad" title="The cluster is unavailable">
      <p>Its metadata has no majority, so logins and requests fail. This page continues when the cluster is back.</p>
      <ul className="my-2 font-medium">
        {down.map((node) => (
          <li key={node.node}>{downSince(node)}</li>
        ))}
      </ul>
      <Advice>{health.nodes ? remedy : "An administrator can see the cause with `halo admin status` on a node."}</Advice>
    </Notice>
  );
}

export function Trouble(): ReactNode {
  const status = useHealth()?.status;
  const isOverview = useLocation().pathname === "/cluster";
  if (!status || isOverview) return <Outage />;
  const { tone, text } = verdictOf(status);
  const advice = problemsOf({ status, activity: null })[0]?.[1];
  if (!advice || tone === "busy") return null;
  return (
    <section aria-label="Cluster health">
      <Notice tone={tone} title={text} action={<Button to="/cluster">Open the overview</Button>}>
        <Advice>{advice}</Advice>
      </Notice>
    </section>
  );
}
