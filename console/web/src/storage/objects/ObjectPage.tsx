import { Download, File, FileX, Link2 } from "lucide-react";
import type { ReactNode } from "react";
import { useNavigate, useSearchParams } from "react-router";
import { useCan, useData, useSession } from "../../api";
import { Badge, Button, Confirm, copyText, Empty, Facts, Loaded, Page, run, Time, useDialog, visible } from "../../ui";
import { crumbsTo, exactSize } from "../BucketPage";
import { downloadObject, folderUrl, useBucket, useVersioning } from "../bucket";
import { isPublic, useExposures } from "../exposure";
import { CopyObjects, DeleteObjects } from "../jobs/dialogs";
import { ShareObject } from "../links";
import { baseName, folderOf } from "../names";
import { headObject, s3, storedHeader } from "../s3";
import { type Owner, useSetting } from "../settings/document";
import { TAGS } from "../settings/lists";
import { SettingList } from "../settings/SettingList";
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

const OBJECT_TAGS = {
  ...TAGS,
  empty: { ...TAGS.empty, text: "Policies and lifecycle rules can select files by their tags." },
  deletion: "Policies and rules that depend on it no longer apply to this file.",
};

function LegalHold({ file, isOn }: { file: Owner; isOn: boolean }): ReactNode {
  const verb = isOn ? "Release" : "Place";
  const body = `<LegalHold><Status>${isOn ? "OFF" : "ON"}</Status></LegalHold>`;
  const request = { method: "PUT", key: file.key, query: { "legal-hold": "", versionId: file.versionId }, body };
  return (
    <Confirm
      title={`${verb} legal hold`}
      submit={verb}
      danger={isOn}
      done={`${verb}d the legal hold.`}
      onSubmit={() => s3(file, request)}
    >
      {isOn
        ? "Users and lifecycle rules can then delete this version, once any retention has ended."
        : "Nobody can delete this version until the hold is released."}
    </Confirm>
  );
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
  // A newer upload must not get the tags or the hold that were meant for this one.
  const shown = { key, versionId: object.data?.get("x-amz-version-id") ?? version };
  const hasLock = !!useSetting(bucket, "object-lock").data?.root.children.length;
  const isHeld = object.data?.get("x-amz-object-lock-legal-hold") === "ON";
  const mayBePublic = useExposures(bucket.name).data?.some((exposure) => isPublic(exposure) || exposure.object_acls);
  const url = `${useSession().s3.endpoint}/${bucket.name}/${encodeURIComponent(key).replaceAll("%2F", "/")}`;
  const hasUrl = exists && !version && !!mayBePublic;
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
          !version && {
            label: "Rename or move",
            onSelect: () => show(<CopyObjects move {...change} prefix={folderOf(key)} onDone={leave} />),
          },
        hasUrl && { label: "Copy URL", onSelect: () => run(() => copyText(url), "Copied the URL.") },
        canWrite &&
          hasLock &&
          object.data && {
            label: `${isHeld ? "Release" : "Place"} legal hold`,
            onSelect: () => show(<LegalHold file={{ ...bucket, ...shown }} isOn={isHeld} />),
          },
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
            <Facts facts={{ Key: key, URL: hasUrl && url, Version: version ?? false, ...facts(object.data ?? undefined) }} />
          </div>
        )}
      </div>
      {versioning && key && !object.isPending && <Versions bucket={bucket} objectKey={key} />}
      {object.data && <SettingList kind={OBJECT_TAGS} object={shown} />}
    </Page>
  );
}
