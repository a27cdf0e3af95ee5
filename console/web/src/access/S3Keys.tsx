import { KeyRound, Plus } from "lucide-react";
import { type ReactNode, useState } from "react";
import { path, useApi, useCan, useData, useProject, useSession } from "../api";
import {
  Button,
  Checkbox,
  Code,
  Confirm,
  Dialog,
  FieldGroup,
  FormDialog,
  None,
  Page,
  SelectField,
  Table,
  TextField,
  Time,
  useDialog,
  type Values,
} from "../ui";
import { Expiry, ExpiryField, expiryMs } from "./fields";
import { createKey, describeLimits, keysPath, type Limits } from "./keys";

interface Key {
  access: string;
  tenant_id: string;
  name?: string;
  created_at?: string;
  expires_at?: string;
  scope?: Limits;
  /** By service. */
  last_used_at?: Record<string, string>;
}

function LastUse({ uses = {} }: { uses?: Record<string, string> }): ReactNode {
  if (Object.keys(uses).length === 0) return <None>Not recorded</None>;
  return Object.entries(uses).map(([service, at]) => (
    <div key={service}>
      <span className="text-muted">{service}</span> <Time value={at} />
    </div>
  ));
}

export interface OwnerProps {
  user: string;
  mayDelete: boolean;
  /** Shows only this project's rows. */
  project?: string;
  /** Adds a column for the project. */
  projectName?: (id: string) => string;
}

export function KeyTable({ user, mayDelete, project, projectName }: OwnerProps): ReactNode {
  const api = useApi();
  const show = useDialog();
  const query = useData(["access", "keys", user], (api) => api.get<{ credentials: Key[] }>(keysPath(user), { nosecrets: true }));
  const name = (key: Key): string => key.name ?? key.access;
  const remove = (key: Key): void =>
    show(
      <Confirm
        title={`Delete key “${name(key)}”?`}
        submit="Delete key"
        done="Key deleted"
        onSubmit={() => api.send("DELETE", keysPath(user) + path`/${key.access}`)}
      >
        Clients and presigned URLs that use {key.access} stop working at once. This cannot be undone.
      </Confirm>,
    );
  return (
    <Table
      filter
      label="S3 keys"
      query={query}
      rows={query.data?.credentials
        .filter((key) => !project || key.tenant_id === project)
        .sort((a, b) => name(a).localeCompare(name(b)))}
      rowKey={(key) => key.access}
      rowName={name}
      columns={[
        { header: "Name", cell: (key) => key.name ?? <None>Unnamed</None> },
        !!projectName && { header: "Project", priority: 2, cell: (key) => projectName(key.tenant_id) },
        { header: "Access key", priority: 2, width: 56, cell: (key) => <code className="text-xs">{key.access}</code> },
        { header: "Scope", priority: 2, cell: (key) => describeLimits(key.scope) },
        { header: "Last used", priority: 3, width: 44, cell: (key) => <LastUse uses={key.last_used_at} /> },
        { header: "Created", priority: 3, width: 44, cell: (key) => <Time value={key.created_at} /> },
        { header: "Expires", priority: 1, width: 40, cell: (key) => <Expiry at={key.expires_at} /> },
      ]}
      actions={(key) => [mayDelete && { label: "Delete", danger: true, onSelect: () => remove(key) }]}
      empty={{ icon: KeyRound, title: "No S3 keys", text: "Clients such as aws, restic and rclone need a key." }}
    />
  );
}

export function NewKey(key: { access: string; secret: string; isForStorage?: boolean }): ReactNode {
  const { s3, ec2_url } = useSession();
  return (
    <Dialog title="Your new key" description="Copy the secret key now. The console does not show it again.">
      {Object.entries({
        "Access key": key.access,
        "Secret key": key.secret,
        Endpoint: s3.endpoint ?? "Ask your administrator",
        ...(ec2_url && !key.isForStorage ? { "EC2 endpoint": ec2_url } : {}),
        Region: s3.region,
      }).map(([label, text]) => (
        <FieldGroup key={label} label={label}>
          <Code label={label}>{text}</Code>
        </FieldGroup>
      ))}
    </Dialog>
  );
}

function CreateKey(): ReactNode {
  const { user } = useSession();
  const { id, scope } = useProject();
  const [opens, setOpens] = useState("storage");
  const create = async (values: Values): Promise<ReactNode> => {
    const limits: Limits = {
      services: opens === "all" ? "all" : "storage",
      buckets:
        opens === "buckets"
          ? values
              .text("buckets")
              .split(/[\s,]+/)
              .filter(Boolean)
          : undefined,
      read_only: values.has("read_only"),
    };
    const [name, expiresMs] = [values.text("name"), expiryMs(values)];
    const key = await createKey({ scope, user: user.id, project: id, name, expiresMs, limits });
    return <NewKey access={key.access} secret={key.secret} isForStorage={opens !== "all"} />;
  };
  const options = [
    { value: "buckets", label: "Named buckets" },
    { value: "storage", label: "S3 and Swift" },
    { value: "all", label: "Everything, also VMs and IAM" },
  ];
  return (
    <FormDialog title="Create key" submit="Create" onSubmit={create}>
      <TextField label="Name" name="name" required maxLength={255} hint="Where the key is used, such as nightly-backup." />
      <SelectField label="Scope" options={options} value={opens} onChange={(event) => setOpens(event.target.value)} />
      {opens === "buckets" && <TextField label="Buckets" name="buckets" required hint="Existing buckets, separated by commas." />}
      <Checkbox label="Read-only" name="read_only" />
      <ExpiryField />
    </FormDialog>
  );
}

export function S3Keys(): ReactNode {
  const { user } = useSession();
  const project = useProject();
  const show = useDialog();
  const mayWrite = useCan()("identity:write_credential");
  return (
    <Page
      title="S3 keys"
      description="A key has your rights in this project, within its scope. Give each program its own."
      buttons={
        mayWrite && (
          <Button kind="primary" icon={Plus} onClick={() => show(<CreateKey />)}>
            Create key
          </Button>
        )
      }
    >
      <KeyTable user={user.id} project={project.id} mayDelete={mayWrite} />
    </Page>
  );
}
