import type { ReactElement, ReactNode } from "react";
import { useCan, useData, useSession } from "../../api";
import { Badge, Button, Code, formatBytes, type Loadable, Loaded, Name, plural, Section, useDialog } from "../../ui";
import { BucketPage } from "../BucketPage";
import { type BucketSummary, useBucket, useBuckets } from "../bucket";
import { child, textOf, type Xml } from "../xml";
import { useSetting } from "./document";
import {
  ALGORITHM,
  EncryptionForm,
  KMS_KEY,
  LockForm,
  loadQuota,
  type Quota,
  QuotaForm,
  RETENTION,
  VersioningForm,
} from "./forms";
import { TAGS } from "./lists";
import { type ListKind, SettingList } from "./SettingList";
import { useWebsiteUrl, WebsiteForm } from "./website";

export type State = [badge: "On" | "Off" | "Full" | "Partial" | "Suspended", text: string];

interface CardProps<T> {
  title: string;
  query: Loadable<T>;
  state: (data: T) => State;
  form: false | ((data: T) => ReactElement);
  children?: ReactNode;
}

export function Card<T>({ title, query, state, form, children }: CardProps<T>): ReactNode {
  const show = useDialog();
  const canWrite = useCan()("s3:write_bucket");
  const { data } = query;
  const button = canWrite && form && data && (
    <Button className="-my-1.5 -mr-1.5" aria-label={`Change ${title.toLowerCase()}`} onClick={() => show(form(data))}>
      Change
    </Button>
  );
  const line = ([badge, text]: State): ReactNode => (
    <p className="grid grid-cols-[auto_minmax(0,1fr)] gap-2 text-muted">
      <Badge tone={({ On: "good", Full: "bad", Partial: "warn", Suspended: "warn", Off: "neutral" } as const)[badge]}>
        {badge}
      </Badge>
      <Name>{text}</Name>
    </p>
  );
  return (
    <Section card title={title} buttons={button}>
      <Loaded query={query} height="h-5">
        {(loaded) => line(state(loaded))}
      </Loaded>
      {children}
    </Section>
  );
}

function versioningState(root: Xml, isLocked: boolean): State {
  const status = textOf(root, "Status");
  if (status === "Enabled") return ["On", isLocked ? "Object lock keeps it on." : "Deleted files can be restored."];
  return [status ? "Suspended" : "Off", "Deleting and overwriting are final."];
}

function lockState({ root }: { root: Xml }): State {
  if (!child(root, "ObjectLockEnabled")) return ["Off", "Any version can be deleted."];
  const [mode, days, years] = ["Mode", "Days", "Years"].map((name) => textOf(root, ...RETENTION, name));
  const period = plural(Number(years || days), years ? "year" : "day");
  return ["On", mode ? `${period} of ${mode.toLowerCase()} retention.` : "No default retention."];
}

function encryptionState({ root }: { root: Xml }): State {
  if (!child(root, ...ALGORITHM)) return ["Off", "Only if a client asks for it."];
  const key = textOf(root, ...KMS_KEY);
  return ["On", `New objects use ${key ? `the key ${key}` : "the cluster’s key"}.`];
}

function websiteState({ root }: { root: Xml }): State {
  return root.children.length > 0 ? ["On", "Visitors see its public files."] : ["Off", "It is not served as a website."];
}

function quotaState({ Bytes, Count }: Quota, used?: BucketSummary): State {
  const isFull = used && ((Bytes && used.bytes + used.old_bytes >= Number(Bytes)) || (Count && used.objects >= Number(Count)));
  const limits = [Bytes && formatBytes(Number(Bytes)), Count && plural(Number(Count), "object")].filter(Boolean);
  return limits.length > 0
    ? [isFull ? "Full" : "On", `At most ${limits.join(" and ")}.`]
    : ["Off", "Only the project’s quota applies."];
}

export function SettingsPage(): ReactNode {
  const bucket = useBucket();
  const versioning = useSetting(bucket, "versioning");
  const lock = useSetting(bucket, "object-lock");
  const encryption = useSetting(bucket, "encryption");
  const hasQuota = useSession().services.includes("swift");
  const quota = useData(["storage", bucket.name, "quota"], () => loadQuota(bucket), { enabled: hasQuota });
  const used = useBuckets().data?.find(({ name }) => name === bucket.name);
  const website = useSetting(bucket, "website");
  const websiteUrl = useWebsiteUrl(bucket);
  const isLocked = !!child(lock.data?.root, "ObjectLockEnabled");
  return (
    <BucketPage>
      <div className="grid gap-4 md:grid-cols-2">
        <Card
          title="Versioning"
          query={versioning}
          state={({ root }) => versioningState(root, isLocked)}
          form={!lock.isPending && !isLocked && (({ root }) => <VersioningForm {...{ bucket, root }} />)}
        />
        <Card title="Object lock" query={lock} state={lockState} form={({ root }) => <LockForm {...{ bucket, root }} />} />
        <Card
          title="Encryption"
          query={encryption}
          state={encryptionState}
          form={({ root }) => <EncryptionForm {...{ bucket, root }} />}
        />
        {hasQuota && (
          <Card
            title="Quota"
            query={quota}
            state={(limits) => quotaState(limits, used)}
            form={(limits) => <QuotaForm bucket={bucket} quota={limits} />}
          >
            {used && (
              <p className="text-muted">
                It holds {formatBytes(used.bytes + used.old_bytes)}
                {used.old_bytes > 0 && `, of which ${formatBytes(used.old_bytes)} in old versions`}.
              </p>
            )}
          </Card>
        )}
        <Card title="Website" query={website} state={websiteState} form={({ root }) => <WebsiteForm {...{ bucket, root }} />}>
          {websiteUrl && !!website.data?.root.children.length && <Code label="URL">{websiteUrl}</Code>}
        </Card>
      </div>
      <SettingList kind={TAGS} />
    </BucketPage>
  );
}

export function RulesPage({ kind }: { kind: ListKind }): ReactNode {
  return (
    <BucketPage>
      <SettingList kind={kind} />
    </BucketPage>
  );
}
