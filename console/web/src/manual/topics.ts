/** The manual's page for each path of the console, without the project. The first match counts. */
export const TOPICS: [RegExp, string][] = [
  [/^buckets\/[^/]+\/lifecycle/, "lifecycle"],
  [/^buckets\/[^/]+\/replication/, "replication"],
  [/^buckets\/[^/]+\/notifications/, "notifications"],
  [/^(buckets\/[^/]+\/permissions|public|access\/public)/, "access"],
  [/^(buckets|links)/, "console#buckets"],
  [/^iam/, "iam"],
  [/^access\/login\/invitations/, "sign-up"],
  [/^access\/login/, "single-sign-on"],
  [/^(usage\/statement|cluster\/billing)/, "usage"],
  [/^(usage|access\/.*\/quotas)/, "quotas"],
  [/^(access|account|credentials|keys)/, "identity"],
  [/^vms\/(?!new)/, "vm-actions"],
  [/^(vms|key-pairs|server-groups)/, "vms"],
  [/^images/, "images"],
  [/^volumes/, "volumes"],
  [/^backups/, "volume-backups"],
  [/^(networks|routers|floating-ips|security-groups)/, "networks"],
  [/^transfers/, "from-minio"],
  [/^cluster\/audit/, "audit"],
  [/^cluster\/hosts/, "vm-host-operations"],
  [/^cluster\/flavors/, "flavors"],
  [/^cluster\/volume-types/, "volume-limits"],
  [/^cluster\/nodes/, "cluster-changes"],
  [/^cluster/, "troubleshooting"],
];

export function helpUrl(pathname: string): string {
  const page = pathname.replace(/^\/(projects\/[^/]+\/)?/, "");
  return `/manual/${TOPICS.find(([pattern]) => pattern.test(page))?.[1] ?? "SUMMARY"}`;
}
