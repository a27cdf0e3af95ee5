import { Server } from "lucide-react";
import type { ReactNode } from "react";
import type { NodeLine } from "../api/admin.generated";
import { Amount, Badge, None, Notice, Page, Table, Time, visible } from "../ui";
import { useOverview } from "./requests";
import { useHealth } from "./Trouble";
import { nodeName } from "./verdict";

export function NodeState({ node }: { node: NodeLine }): ReactNode {
  return <Badge tone={node.problem ? "bad" : "good"}>{node.up ? (node.problem ? "Faulty" : "Up") : "Unreachable"}</Badge>;
}

export function Nodes(): ReactNode {
  const query = useOverview();
  const inOutage = useHealth()?.nodes;
  const nodes = inOutage ?? query.data?.status.nodes;
  return (
    <Page title="Nodes" description="The processes that store data and metadata.">
      <Table
        filter
        label="Nodes"
        query={inOutage ? undefined : query}
        rows={nodes}
        rowKey={nodeName}
        columns={[
          { header: "Node", cell: nodeName },
          { header: "State", width: 32, cell: (node) => <NodeState node={node} /> },
          { header: "Since", width: 44, cell: (node) => <Time value={node.started_ms ?? node.last_heard_ms} /> },
          { header: "Address", cell: ({ address }) => address ?? <None /> },
          { header: "Version", priority: 2, width: 28, cell: ({ version }) => version ?? <None /> },
          { header: "Shards led", numeric: true, width: 28, cell: ({ leads }) => <Amount value={leads} /> },
        ]}
        empty={{ icon: Server, title: "No node is known" }}
      />
      {nodes?.map(
        (node) =>
          node.problem && (
            <Notice key={node.node} title={nodeName(node)}>
              {visible(node.problem)}
            </Notice>
          ),
      )}
    </Page>
  );
}
