import { Folder, Plug } from "lucide-react";
import type { ReactNode } from "react";
import { useCan } from "../api";
import { Button, type Crumb, formatBytes, type MenuItems, Page, plural, Skeleton, useDialog } from "../ui";
import { folderUrl, type ShownBucket, useBucket, useBuckets } from "./bucket";
import { Connect, useCanConnect } from "./Connect";
import { PublicBadge, useExposures } from "./exposure";
import { DeleteBucket } from "./jobs/dialogs";
import { ancestors, baseName } from "./names";

const FOLDER_CRUMBS_MAX = 3;

function folderName(prefix: string): string {
  return baseName(prefix).slice(0, -1) || "/";
}

/** The bucket and the nearest folders above a key. */
export function crumbsTo(bucket: ShownBucket, key: string, deleted = false): Crumb[] {
  const folders = ancestors(key).slice(-FOLDER_CRUMBS_MAX - 1);
  const crumbs = folders.map((prefix, at) => ({
    label: at < folders.length - FOLDER_CRUMBS_MAX ? "…" : folderName(prefix),
    to: folderUrl(bucket, prefix, deleted),
  }));
  return [{ label: bucket.name, to: folderUrl(bucket, "", deleted) }, ...crumbs];
}

export function exactSize(bytes: number): string {
  return bytes < 1024 ? plural(bytes, "byte") : `${formatBytes(bytes)} (${plural(bytes, "byte")})`;
}

interface BucketPageProps {
  prefix?: string;
  deleted?: boolean;
  menu?: MenuItems;
  button?: ReactNode;
  children: ReactNode;
}

/** The title and tabs that a bucket's pages share. */
export function BucketPage({ prefix = "", deleted, menu = [], button, children }: BucketPageProps): ReactNode {
  const bucket = useBucket();
  const buckets = useBuckets();
  const exposures = useExposures(bucket.name);
  const show = useDialog();
  const can = useCan();
  const canConnect = useCanConnect();
  const summary = buckets.data?.find(({ name }) => name === bucket.name);
  const old = summary?.old_bytes ? ` · ${formatBytes(summary.old_bytes)} in old versions` : "";
  const totals =
    summary && `${prefix && "Whole bucket: "}${plural(summary.objects, "object")} · ${exactSize(summary.bytes)}${old}`;
  const tabs = ["Settings", "Permissions", "Lifecycle", "CORS", "Replication", "Notifications", "Uploads"].map((label) => ({
    label,
    to: `${bucket.url}/${label.toLowerCase()}`,
  }));
  return (
    <Page
      title={prefix ? folderName(prefix) : bucket.name}
      icon={prefix ? Folder : undefined}
      badge={!prefix && <PublicBadge exposure={exposures.data?.[0]} />}
      crumbs={prefix ? crumbsTo(bucket, prefix.slice(0, -1), deleted) : []}
      description={<span className="block min-h-5">{buckets.isPending ? <Skeleton /> : totals}</span>}
      tabs={[{ label: "Objects", to: bucket.url }, ...tabs]}
      menu={[
        ...menu,
        !prefix &&
          can("s3:write_bucket") && {
            label: "Delete bucket",
            danger: true,
            onSelect: () => show(<DeleteBucket bucket={bucket} />),
          },
      ]}
      buttons={
        <>
          {canConnect && (
            <Button icon={Plug} onClick={() => show(<Connect bucket={bucket.name} />)}>
              Connect
            </Button>
          )}
          {button}
        </>
      }
    >
      {children}
    </Page>
  );
}
