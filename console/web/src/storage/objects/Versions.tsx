import { History } from "lucide-react";
import type { ReactNode } from "react";
import { Link, useSearchParams } from "react-router";
import { useCan, useData } from "../../api";
import { Badge, Bytes, Confirm, type MenuItems, None, Notice, Section, Table, Time, useDialog } from "../../ui";
import { downloadObject, objectUrl, type ShownBucket } from "../bucket";
import { deleteVersion } from "../jobs/delete";
import { RestoreDeleted, RestoreVersion } from "../jobs/dialogs";
import { ShareObject } from "../links";
import { type Entry, listTarget } from "../listing";
import { headObject } from "../s3";
import { usePager } from "./paging";

const PAGE_VERSIONS = 20;

function DeleteVersion({ bucket, entry }: { bucket: ShownBucket; entry: Entry }): ReactNode {
  const remove = (): Promise<unknown> => deleteVersion(bucket, entry);
  const head = useData(["storage", bucket.name, "lock", entry], () => headObject(bucket, entry.key, entry.version), {
    enabled: !entry.deleted,
    staleTime: "static",
    gcTime: 0,
  }).data;
  const until = Date.parse(head?.get("x-amz-object-lock-retain-until-date") ?? "");
  const isRetained = until > Date.parse(head?.get("date") ?? "");
  const isHeld = head?.get("x-amz-object-lock-legal-hold") === "ON";
  return (
    <Confirm
      title="Delete version"
      disabled={isRetained || isHeld}
      submit="Delete version"
      done="Deleted the version."
      onSubmit={remove}
    >
      <p>
        The {entry.deleted ? "delete marker" : "version"} from <Time value={entry.modified} /> will be lost. This cannot be
        undone.
        {entry.latest && " The version before it, if there is one, becomes current."}
      </p>
      {isRetained && (
        <Notice tone="warn">
          It is locked, and cannot be deleted before <Time value={until} />.
        </Notice>
      )}
      {isHeld && <Notice tone="warn">It is under a legal hold, and cannot be deleted until that is released.</Notice>}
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
