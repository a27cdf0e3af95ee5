import { Lock } from "lucide-react";
import type { ReactNode } from "react";
import { type Api, useAdmin, useCan, useData, useSession } from "../api";
import type { PublicBucket, PublicBuckets } from "../api/admin.generated";
import { useBucketNamed } from "../storage/bucket";
import { isPublic, PublicBadge, useExposures } from "../storage/exposure";
import { isS3Name } from "../storage/names";
import type { Bucket } from "../storage/s3";
import { Badge, Button, type Column, Confirm, Name, None, Notice, Page, Table, useDialog } from "../ui";
import { setBlock } from "./bucket/settings";

const PAGES_MAX = 1000;
const SOURCES: Record<string, string> = { policy: "bucket policy", acl: "bucket ACL", swift: "Swift ACL" };
const EMPTY = { icon: Lock, title: "No bucket is public", text: "Share links and signed URLs are not listed here." };

function rights({ grants }: PublicBucket): string {
  return (["read", "list", "write"] as const)
    .filter((right) => grants.some((grant) => grant[right] && !grant.blocked))
    .join(", ");
}

function sources(exposure: PublicBucket): string[] {
  return [
    ...new Set(exposure.grants.filter(({ blocked }) => !blocked || !isPublic(exposure)).map(({ via }) => SOURCES[via] ?? via)),
  ];
}

function status(exposure: PublicBucket): ReactNode {
  if (exposure.error || isPublic(exposure)) return <PublicBadge exposure={exposure} />;
  return exposure.object_acls ? <Badge>Per object</Badge> : <Badge tone="good">Blocked</Badge>;
}

const COLUMNS: Column<PublicBucket>[] = [
  { header: "Status", priority: 1, width: 36, cell: status },
  { header: "Anyone may", priority: 2, width: 40, cell: (row) => rights(row) || <None /> },
  {
    header: "Through",
    priority: 2,
    cell: (row) => row.error ?? [...sources(row), ...(row.object_acls ? ["object ACLs"] : [])].join(", "),
  },
];

function Block({ bucket }: { bucket: Bucket }): ReactNode {
  return (
    <Confirm
      title="Block public access"
      submit="Block"
      done="Blocked public access."
      onSubmit={() => setBlock(bucket, () => true)}
    >
      The public URLs, website and Swift temporary URLs of {bucket.name} stop working. While its policy is public, other projects
      lose their access too. The policy and ACLs stay, so you can undo this.
    </Confirm>
  );
}

export function PublicNotice({ bucket }: { bucket: Bucket }): ReactNode {
  const show = useDialog();
  const canWrite = useCan()("s3:write_bucket");
  const { endpoint } = useSession().s3;
  const exposure = useExposures(bucket.name).data?.[0];
  if (!exposure || !isPublic(exposure)) return null;
  const hasUrl = endpoint && exposure.grants.some(({ via, read, blocked }) => via === "policy" && read && !blocked);
  return (
    <Notice
      tone="warn"
      title={`Public through the ${sources(exposure).join(" and ")}`}
      action={canWrite && <Button onClick={() => show(<Block bucket={bucket} />)}>Block public access</Button>}
    >
      Anyone may {rights(exposure) || "access"} some or all of this bucket.
      {hasUrl && (
        <>
          {" "}
          A public file’s URL is <code className="text-xs">{`${endpoint}/${bucket.name}/KEY`}</code>.
        </>
      )}
    </Notice>
  );
}

export function PublicAccess(): ReactNode {
  const query = useExposures();
  const named = useBucketNamed();
  const show = useDialog();
  const canWrite = useCan()("s3:write_bucket");
  const all = useAdmin().can("cluster:read") && <Button to="/access/public">All projects</Button>;
  return (
    <Page title="Public access" buttons={all} description="Buckets of this project that anyone can use, in whole or in part.">
      <Table
        filter
        label="Public buckets"
        query={query}
        rows={query.data}
        rowKey={({ bucket }) => bucket}
        columns={[
          {
            header: "Bucket",
            cell: ({ bucket }) => <Name to={isS3Name(bucket) ? `${named(bucket).url}/permissions` : undefined}>{bucket}</Name>,
          },
          ...COLUMNS,
        ]}
        actions={(row) => [
          canWrite &&
            isS3Name(row.bucket) &&
            (isPublic(row) || row.object_acls) && {
              label: "Block public access",
              danger: true,
              onSelect: () => show(<Block bucket={named(row.bucket)} />),
            },
        ]}
        empty={EMPTY}
      />
    </Page>
  );
}

async function loadAll(api: Api): Promise<PublicBucket[]> {
  const all: PublicBucket[] = [];
  let after: number | undefined;
  for (let page = 0; page < PAGES_MAX; page++) {
    const { buckets, next } = await api.get<PublicBuckets>("admin/v1/access/public", { after });
    all.push(...buckets);
    after = next ?? undefined;
    if (after === undefined) return all.sort((a, b) => a.bucket.localeCompare(b.bucket));
  }
  throw new Error("There are too many buckets for this page. Use halo admin access public.");
}

export function AllPublicAccess(): ReactNode {
  const query = useData(["public buckets"], loadAll, { refetchOnWindowFocus: false });
  const { data } = useData(["project names"], (api) =>
    api.get<{ projects: { id: string; name: string }[] }>("identity/v3/projects"),
  );
  return (
    <Page title="Public access" description="Buckets of all projects that anyone can use, in whole or in part.">
      <Table
        filter
        label="Public buckets"
        query={query}
        rows={query.data}
        rowKey={({ project, bucket }) => `${project}/${bucket}`}
        rowName={({ bucket }) => bucket}
        columns={[
          { header: "Bucket", cell: ({ bucket }) => bucket },
          { header: "Project", cell: ({ project }) => data?.projects.find(({ id }) => id === project)?.name ?? project },
          ...COLUMNS,
        ]}
        empty={EMPTY}
      />
    </Page>
  );
}
