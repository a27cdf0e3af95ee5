import { Plug } from "lucide-react";
import type { ReactNode } from "react";
import { find, useDirectory } from "../access/directory";
import { useData } from "../api";
import type { EndpointKind, EndpointLines } from "../api/admin.generated";
import { Advice } from "../cluster/Health";
import { None, Section, Table } from "../ui";

const KINDS: Record<EndpointKind, string> = { halo: "Halo remote", s3: "S3 remote", webhook: "Webhook", amqp: "AMQP broker" };

export function Endpoints(): ReactNode {
  const query = useData(["transfers", "endpoints"], (api) => api.get<EndpointLines>("admin/v1/endpoints"));
  const directory = useDirectory().data;
  const nameOf = (id: string): string => find(directory?.project, id)?.name ?? id;
  return (
    <Section title="Remotes and targets" description="The listed projects may use these ARNs in their buckets’ rules.">
      <Table
        label="Remotes and targets"
        query={query}
        rows={query.data?.endpoints}
        rowKey={({ name }) => name}
        columns={[
          { header: "Name", width: 32, cell: ({ name }) => name },
          { header: "ARN", cell: ({ arn }) => arn },
          { header: "Kind", width: 32, priority: 3, cell: ({ kind }) => KINDS[kind] },
          { header: "Server", cell: ({ server }) => server },
          { header: "Projects", priority: 2, cell: ({ projects }) => projects.map(nameOf).join(", ") || <None /> },
        ]}
        empty={{
          icon: Plug,
          title: "No remotes or targets",
          text: (
            <Advice>Add an S3 store with `halo admin remote add`, and a webhook or broker with `halo admin target add`.</Advice>
          ),
        }}
      />
    </Section>
  );
}
