import { Trash2 } from "lucide-react";
import type { ReactNode } from "react";
import { messageOf, useCan, useData, useSession } from "../api";
import type { Leftovers as Listed } from "../api/admin.generated";
import { Code, Dialog, formatBytes, None, Notice, plural, Skeleton, Table, visible } from "../ui";
import { METERS } from "../usage/meters";

/** What deleting a project does not delete. A domain's manager has no right to count it. */
export function useContents(project: string | false): { mayDelete: boolean; notice: ReactNode } {
  const { services } = useSession();
  const enabled = useCan()("cluster:read") && !!project;
  const { data, error } = useData(
    ["access", "leftovers", project],
    async (api) => {
      const usage = await Promise.all(
        METERS.filter(({ service }) => services.includes(service)).map(({ load }) => load(api, project || "")),
      );
      return usage.flat().flatMap(({ used, noun }) => (used && noun ? plural(used, noun) : []));
    },
    // Counted each time the dialog opens, but not again after the deletion.
    { enabled, gcTime: 0, staleTime: "static" },
  );
  const notice = (): ReactNode => {
    if (!enabled)
      return (
        <Notice tone="warn">
          It must have no buckets. Delete its images, VMs, volumes and networks first too, or they stay until an operator purges
          them.
        </Notice>
      );
    if (error)
      return (
        <Notice tone="bad" title="Its contents could not be counted">
          {messageOf(error)}
        </Notice>
      );
    if (!data) return <Skeleton className="block! h-11 w-full" />;
    if (data.length === 0) return <Notice>No buckets, images, VMs or networks were found in it.</Notice>;
    return (
      <Notice tone="warn" title={`It still has ${new Intl.ListFormat("en").format(data)}.`}>
        Delete them first, or disable the project to keep them.
      </Notice>
    );
  };
  return { mayDelete: !enabled || data?.length === 0, notice: project && notice() };
}

/** What all deleted projects have left. */
export function AllLeftovers(): ReactNode {
  const query = useData(["access", "all leftovers"], (api) => api.get<Listed>("admin/v1/leftovers"), {
    refetchOnWindowFocus: false,
  });
  const rows = query.data?.leftovers;
  return (
    <Dialog wide title="Leftovers of deleted projects">
      <Table
        label="Leftovers"
        query={query}
        rows={rows}
        rowKey={({ project, kind, id }) => `${project}/${kind}/${id}`}
        rowName={({ id }) => id}
        columns={[
          { header: "Name", cell: ({ name, id }) => visible(name || id) },
          {
            header: "Kind",
            cell: ({ kind }) =>
              kind.replace("_", " ").replace("floatingip", "floating IP").replace("loadbalancer", "load balancer"),
          },
          { header: "Project", cell: ({ project }) => project },
          { header: "Size", priority: 2, cell: ({ bytes }) => (bytes === null ? <None /> : formatBytes(bytes)) },
        ]}
        empty={{
          icon: Trash2,
          title: "No leftovers",
          text: "Deleted projects have left no buckets, images, VMs, volumes or networks.",
        }}
      />
      {rows?.[0] && <Code label="command that deletes a project's leftovers">halo admin project purge PROJECT --yes</Code>}
    </Dialog>
  );
}
