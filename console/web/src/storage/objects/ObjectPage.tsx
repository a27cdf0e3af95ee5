import { Download, File, FileX, Link2 } from "lucide-react";
import type { ReactNode } from "react";
import { useNavigate, useSearchParams } from "react-router";
import { useCan, useData } from "../../api";
import { Badge, Button, Empty, Facts, Loaded, Page, Time, useDialog, visible } from "../../ui";
import { crumbsTo, exactSize } from "../BucketPage";
import { downloadObject, folderUrl, useBucket, useVersioning } from "../bucket";
import { CopyObjects, DeleteObjects } from "../jobs/dialogs";
import { ShareObject } from "../links";
import { baseName, folderOf } from "../names";
import { headObject, storedHeader } from "../s3";
import { Preview } from "./Preview";
import { decodeWords } from "./text";
import { Versions } from "./Versions";

function facts(head: Headers | undefined): Record<string, ReactNode> {
  const amz = (name: string): string | false => head?.get(`x-amz-${name}`) ?? false;
  const encryption = amz("server-side-encryption");
  const locked = amz("object-lock-retain-until-date");
  const expires = /expiry-date="([^"]+)"/.exec(amz("expiration") || "")?.[1] ?? false;
  const metadata = [...(head ?? [])].filter(([name]) => name.startsWith("x-amz-meta-"));
  return {
    Size: head && exactSize(Number(head.get("content-length"))),
    Modified: head && <Time value={head.get("last-modified")} />,
    Type: head && storedHeader(head, "content-type"),
    Encoding: (head && storedHeader(head, "content-encoding")) || false,
    ETag: head?.get("etag")?.replaceAll('"', ""),
    Encryption: head && (encryption === "AES256" ? "SSE-S3" : encryption ? "SSE-KMS" : "None"),
    "Storage class": amz("storage-class"),
    Replication: amz("replication-status"),
    "Locked until": locked && (
      <>
        <Time value={locked} /> <Badge>{amz("object-lock-mode") === "COMPLIANCE" ? "Compliance" : "Governance"}</Badge>
      </>
    ),
    "Legal hold": amz("object-lock-legal-hold") === "ON" && "On",
    Expires: expires && <Time value={expires} />,
    ...Object.fromEntries(metadata.map(([name, value]) => [name.replace("x-amz-meta-", ""), visible(decodeWords(value))])),
  };
}

export function ObjectPage(): ReactNode {
  const bucket = useBucket();
  const [search] = useSearchParams();
  const key = search.get("key") ?? "";
  const version = search.get("version") ?? undefined;
  const object = useData(["storage", bucket.name, "object", key, version], () => headObject(bucket, key, version));
  const versioning = useVersioning(bucket);
  const show = useDialog();
  const navigate = useNavigate();
  const exists = object.data !== null && !object.isLoadingError;
  const canWrite = useCan()("s3:write_object") && exists;
  const file = { bucket, objectKey: key, version };
  const change = { bucket, targets: [{ key, folder: false }] };
  const leave = (): unknown => navigate(folderUrl(bucket, folderOf(key)));
  const missing = (
    <Empty
      icon={FileX}
      tone="neutral"
      title={`This ${version ? "version" : "file"} does not exist`}
      text={versioning ? "Any versions that remain are listed below." : "It may have been deleted."}
    />
  );
  return (
    <Page
      title={baseName(key) || "Object"}
      icon={File}
      crumbs={crumbsTo(bucket, key)}
      badge={version && <Badge>One version</Badge>}
      menu={[
        canWrite && { label: "Copy", onSelect: () => show(<CopyObjects {...change} prefix={folderOf(key)} version={version} />) },
        canWrite &&
          !version && { label: "Delete", danger: true, onSelect: () => show(<DeleteObjects {...change} onDone={leave} />) },
      ]}
      buttons={
        <>
          {canWrite && (
            <Button icon={Link2} onClick={() => show(<ShareObject {...file} />)}>
              Share
            </Button>
          )}
          {exists && (
            <Button kind="primary" icon={Download} onClick={() => downloadObject(bucket, key, version)}>
              Download
            </Button>
          )}
        </>
      }
    >
      <div className="flex gap-4 max-xl:flex-col">
        <div className="flex h-64 sm:h-96 min-w-0 flex-col items-center justify-center overflow-hidden rounded-lg border bg-surface xl:flex-1">
          <Loaded query={object} height="h-full">
            {(head) => (head ? <Preview key={key + head.get("etag")} head={head} {...file} /> : missing)}
          </Loaded>
        </div>
        {exists && (
          <div className="xl:w-110">
            <Facts facts={{ Key: key, Version: version ?? false, ...facts(object.data ?? undefined) }} />
          </div>
        )}
      </div>
      {versioning && key && !object.isPending && <Versions bucket={bucket} objectKey={key} />}
    </Page>
  );
}
