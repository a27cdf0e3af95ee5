import { ScrollText } from "lucide-react";
import { type ReactNode, type SubmitEvent, useState } from "react";
import { useData } from "../api";
import { Badge, Button, Code, Dialog, Notice, Page, Table, TextField, useDialog } from "../ui";

type Line = Record<"time" | "action" | "resource" | "result", string> & Record<string, string | undefined>;
type Matches = { lines: Line[]; more: boolean; gaps: string[] };

const WHO = ["user_name", "user", "arn", "access_key", "signature"];

export function AuditLog(): ReactNode {
  const show = useDialog();
  // The filter of each page so far.
  const [pages, setPages] = useState<object[]>([{}]);
  const [attempt, setAttempt] = useState(0);
  const filter = pages.at(-1);
  const query = useData(
    ["audit", filter, attempt],
    (api) => api.send<Matches>("POST", "admin/v1/audit/search", { ...filter, last: 50 }),
    { refetchOnWindowFocus: false },
  );
  const { lines, more, gaps = [] } = query.data ?? {};
  const search = (event: SubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    setPages([Object.fromEntries([...new FormData(event.currentTarget)].filter(([, value]) => value))]);
    setAttempt(attempt + 1);
  };
  const details = (line: Line): void =>
    show(
      <Dialog wide title={line.action}>
        <Code label="entry">{JSON.stringify(line, null, 2)}</Code>
      </Dialog>,
    );
  return (
    <Page title="Audit log" description="Who deleted something, or changed rights or settings, on any node.">
      <form onSubmit={search} className="grid grid-cols-2 items-end gap-3 xl:grid-cols-[repeat(4,1fr)_auto]">
        <TextField label="Resource" name="resource" placeholder="bucket/key" />
        <TextField label="User or access key" name="user" />
        <TextField label="Action" name="action" placeholder="delete" />
        <TextField label="Until (UTC)" name="until" type="date" />
        <Button type="submit">Search</Button>
      </form>
      {gaps.length > 0 && (
        <Notice tone="warn" title="Entries may be missing">
          {gaps.join("; ")}.
        </Notice>
      )}
      <Table
        label="Audit log"
        query={query}
        rows={lines}
        rowKey={(line) => JSON.stringify(line)}
        rowName={({ action, resource }) => `${action} ${resource}`}
        columns={[
          { header: "Time (UTC)", width: 44, priority: 2, cell: ({ time }) => time.slice(0, 19).replace("T", " ") },
          { header: "Action", cell: ({ action }) => action },
          { header: "Resource", priority: 1, cell: ({ resource }) => resource },
          { header: "Who", width: 36, cell: (line) => WHO.map((field) => line[field]).find(Boolean) },
          {
            header: "Result",
            width: 28,
            priority: 2,
            cell: ({ result }) => <Badge tone={result === "success" ? "good" : "warn"}>{result}</Badge>,
          },
          { header: "Client", width: 32, cell: ({ client }) => client },
        ]}
        actions={(line) => [{ label: "Details", onSelect: () => details(line) }]}
        pager={{
          previous: pages.length > 1 && (() => setPages(pages.slice(0, -1))),
          next: more && lines && (() => setPages([...pages, { ...filter, before: lines.at(-1) }])),
        }}
        empty={{ icon: ScrollText, title: "No entry matches" }}
      />
    </Page>
  );
}
