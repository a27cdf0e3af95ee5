import { History } from "lucide-react";
import type { ReactNode } from "react";
import { Link, useSearchParams } from "react-router";
import { useCan, useData } from "../../api";
import { Badge, Bytes, Confirm, type MenuItems, None, Section, Table, Time, useDialog } from "../../ui";
import { downloadObject, objectUrl, type ShownBucket } from "../bucket";
import { deleteVersion } from "../jobs/delete";
import { RestoreDeleted, RestoreVersion } from "../jobs/dialogs";
import { ShareObject } from "../links";
import { type Entry, listTarget } from "../listing";
import { usePager } from "./paging";

const PAGE_VERSIONS = 20;

function DeleteVersion({ bucket, entry }: { bucket: ShownBucket; entry: Entry }): ReactNode {
  const remove = (): Promise<unknown> => deleteVersion(bucket, entry);
  return (
    <Confirm title="Delete version" submit="Delete version" done="Deleted the version." onSubmit={remove}>
      <p>
        The {entry.deleted ? "delete marker" : "version"} from <Time value={entry.modified} /> will be lost. This cannot be
        undone.
        {entry.latest && " The version before it, if there is one, becomes current."}
      </p>
    </Confirm>
  );
}

function state({ deleted, latest }: Entry): ReactNode {
  if (deleted) return <Badge tone={latest ? "warn" : "neutral"}>Delete marker</Badge>;
  return latest ? <Badge tone="good">Current</Badge> : <Badge>Old version</Badge>;
}

export function Versions({ bucket, objectKey: key }: { bucket: ShownBucket; objectKey: string }): ReactNode {
  const start = useSearchParams()[0].get("after");
  const options = { versions: true, after: start ? { key, version: start } : null, limit: PAGE_VERSIONS };
  const versions = useData(["storage", bucket.name, "versions", key, start], () =>
    listTarget(bucket, { key, folder: false }, options),
  );
  const pager = usePager(versions.data?.next?.version);
  const show = useDialog();
  const canWrite = useCan()("s3:write_object");
  const actions = (entry: Entry): MenuItems => {
    const { deleted, latest, version } = entry;
    return [
      !deleted && { label: "Download", onSelect: () => downloadObject(bucket, key, version) },
      canWrite && !deleted && { label: "Share", onSelect: () => show(<ShareObject objectKey={key} {...{ bucket, version }} />) },
      canWrite && !deleted && !latest && { label: "Restore", onSelect: () => show(<RestoreVersion {...{ bucket, entry }} />) },
      canWrite &&
        deleted &&
        latest && { label: "Restore", onSelect: () => show(<RestoreDeleted bucket={bucket} targets={[entry]} />) },
      // An upload can replace the marker "null" under the same id.
      canWrite &&
        !(deleted && version === "null") && {
          label: "Delete version",
          danger: true,
          onSelect: () => show(<DeleteVersion {...{ bucket, entry }} />),
        },
    ];
  };
  const written = ({ deleted, latest, version, modified }: Entry): ReactNode =>
    deleted ? (
      <Time value={modified} />
    ) : (
      <Link className="link" to={objectUrl(bucket, key, latest ? undefined : version)}>
        <Time value={modified} />
      </Link>
    );
  return (
    <Section title="Versions">
      <Table
        label="Versions"
        query={versions}
        rows={versions.data?.entries}
        rowKey={({ version }) => version}
        columns={[
          { header: "Written", width: 44, cell: written },
          { header: "State", cell: state },
          { header: "Version", cell: ({ version }) => version },
          {
            header: "Size",
            numeric: true,
            width: 28,
            cell: ({ deleted, size }) => (deleted ? <None /> : <Bytes value={size} />),
          },
        ]}
        empty={{ icon: History, tone: "neutral", title: start ? "No older versions" : "No versions" }}
        {...{ actions, pager }}
      />
    </Section>
  );
}
