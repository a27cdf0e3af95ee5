import { CircleAlert, CircleCheck, CircleHelp, ScanSearch, TriangleAlert } from "lucide-react";
import type { ReactNode } from "react";
import { sentence } from "../api";
import type { FreeSpace, FullStatus, Overview, ProblemLine } from "../api/admin.generated";
import { Skeleton, TONES, visible } from "../ui";
import { causeOf, downSince, failedDisks, START_NODE, UNKNOWN, verdictOf } from "./verdict";

const ICONS = { good: CircleCheck, warn: TriangleAlert, bad: CircleAlert, busy: ScanSearch, neutral: CircleHelp };

/** A sentence of the server, with its `commands` as code. */
export function Advice({ children }: { children: string }): ReactNode {
  return [...visible(sentence(children)).matchAll(/`([^`]*)`|[^`]+/g)].map(({ 0: text, 1: code, index }) =>
    code ? (
      <code key={index} className="rounded-sm bg-hover px-1 py-0.5 text-ink text-xs">
        {code}
      </code>
    ) : (
      text
    ),
  );
}

/** A node that is being drained keeps the server's advice. The page of nodes has the network's error. */
function adviceFor({ kind, sentence }: ProblemLine, status: FullStatus): string {
  const node = status.nodes.find(({ node }) => kind === "node_away" && sentence.startsWith(`node ${node} `));
  if (!node || !status.placement.some((disk) => disk.node === node.node && disk.weight > 0)) return sentence;
  const down = status.nodes.filter(({ up }) => !up).map(({ node }) => node);
  const isWritable = ({ policy, pieces, pieces_needed }: FreeSpace): boolean => {
    // With more pieces than nodes, a node holds several.
    const disks = status.placement.filter((disk) => disk.policy === policy);
    const all = disks.reduce((sum, disk) => sum + disk.partitions, 0);
    const held = (node: number): number => disks.reduce((sum, disk) => sum + (disk.node === node ? disk.partitions : 0), 0);
    return down.reduce((left, node) => left - Math.ceil((pieces * held(node)) / all), pieces) > pieces_needed;
  };
  const isServed = verdictOf(status).tone !== "bad" && status.free_space.every(isWritable);
  return `${downSince(node)} ${isServed ? "Clients are still served." : "Some requests may fail."} ${START_NODE} If it runs, check the network.`;
}

export function problemsOf({ status, activity }: Overview): [title: string, advice: string][] {
  const replace = (id: number): string => {
    const node = status.placement.find(({ device }) => device === id)?.node;
    return `Mount a new disk on node ${node}, in the folder that Details shows, and choose Replace. To remove the failed disk, choose Drain. No other disk can be drained until then.`;
  };
  return [
    ...[...status.problems, ...status.warnings].map((problem): [string, string] => [
      causeOf(problem.kind),
      adviceFor(problem, status),
    ]),
    ...(activity?.asks ?? []).map((ask): [string, string] => ["a task needs a decision", ask]),
    ...failedDisks(status.placement).map((id): [string, string] => [`disk ${id} has failed`, replace(id)]),
  ];
}

export function Health({ overview, error }: { overview?: Overview; error?: string }): ReactNode {
  if (!overview && !error) return <Skeleton className="h-14 w-full" />;
  const known = error ? undefined : overview;
  const { tone, text } = known ? verdictOf(known.status) : UNKNOWN;
  const problems = known
    ? problemsOf(known)
    : [["the status cannot be loaded", `${error} Run \`halo admin status\` on a node.`] as const];
  const Icon = ICONS[tone];
  return (
    <section aria-label="Health">
      <p role="status" className={`flex gap-3 rounded-t-lg p-4 font-medium text-base last:rounded-lg ${TONES[tone]}`}>
        <Icon className="mt-0.5 size-5" />
        {text}
      </p>
      {problems.length > 0 && (
        <ul className="divide-y rounded-b-lg border border-t-0">
          {problems.map(([title, advice]) => (
            <li key={title + advice} className="gap-4 px-4 py-3 md:flex md:pl-12">
              <p className="shrink-0 font-medium first-letter:uppercase md:w-58">{title}</p>
              <p className="wrap-anywhere min-w-0 text-muted">
                <Advice>{advice}</Advice>
              </p>
            </li>
          ))}
        </ul>
      )}
    </section>
  );
}
