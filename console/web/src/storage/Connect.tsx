import { type ReactElement, type ReactNode, useEffect, useState } from "react";
import { ExpiryField, expiryMs } from "../access/fields";
import { createKey } from "../access/keys";
import { refresh, sessionApi, useApi, useCan, useProject, useSession } from "../api";
import { Checkbox, Code, Dialog, FieldGroup, FormDialog, Notice, TextField, type Values, visible } from "../ui";
import { type Client, type Connection, connectLines, resticCommand } from "./connect-lines";
import { LoopbackNotice } from "./LoopbackNotice";
import { headObject } from "./s3";

export function useCanConnect(): boolean {
  return useCan()("identity:write_credential");
}

function Lines({ connection }: { connection: Connection }): ReactNode {
  const [client, setClient] = useState<Client>("aws");
  // A client may have uploaded while the dialog was open.
  useEffect(() => () => void refresh(), []);
  // The lines for restic create a repository.
  const clients: Client[] = useCan()("s3:write_object") ? ["aws", "restic", "rclone"] : ["aws", "rclone"];
  const next = {
    aws: `aws --endpoint-url "$AWS_ENDPOINT_URL" s3 sync FOLDER s3://${connection.bucket}`,
    restic: `${resticCommand(connection.ca)} backup FOLDER`,
    rclone: `AWS_CA_BUNDLE= rclone copy FOLDER halo:${connection.bucket}`,
  };
  return (
    <Dialog
      wide
      title={`Connect to ${connection.bucket}`}
      description="Paste the lines into bash or zsh. Keep them safe: they contain the secret key."
    >
      <FieldGroup label="Client">
        <div className="flex gap-6">
          {clients.map((name) => (
            <Checkbox
              key={name}
              type="radio"
              name="client"
              label={name}
              checked={name === client}
              onChange={() => setClient(name)}
            />
          ))}
        </div>
      </FieldGroup>
      <Code label={`Lines for ${client}`}>{connectLines(client, connection)}</Code>
      {clients.includes("restic") && (
        <p className="text-muted">
          Then upload with <code className="text-ink text-xs">{next[client]}</code>
        </p>
      )}
      {client === "restic" && (
        <Notice tone="warn">
          {connection.hasRepository
            ? "This bucket already has a restic repository. You need its existing password or password file."
            : "Keep a copy of the password file on another computer. No backup can be restored without it."}
        </Notice>
      )}
      <LoopbackNotice url={connection.endpoint} />
    </Dialog>
  );
}

export function Connect({ bucket }: { bucket: string }): ReactNode {
  const { user, s3 } = useSession();
  const api = useApi();
  const project = useProject();
  const create = async (values: Values): Promise<ReactElement> => {
    if (!s3.endpoint) throw new Error("The service catalog has no S3 endpoint. Ask an administrator to add it.");
    const ca = s3.private_ca ? await (await sessionApi.request("GET", "ca.pem")).text() : null;
    const hasRepository = (await headObject({ api, name: bucket }, "restic/config")) !== null;
    const [name, limits] = [values.text("name"), { buckets: [bucket] }];
    const key = await createKey({
      scope: project.scope,
      user: user.id,
      project: project.id,
      name,
      limits,
      expiresMs: expiryMs(values),
    });
    return <Lines connection={{ ...s3, ...key, bucket, ca, hasRepository }} />;
  };
  return (
    <FormDialog
      title={`Connect to ${bucket}`}
      description="You get a new S3 key, and ready lines for aws, restic and rclone."
      submit="Create key"
      onSubmit={create}
    >
      <TextField
        label="Key name"
        name="name"
        required
        defaultValue={bucket}
        hint={`The key opens only ${visible(bucket)}, with your rights.`}
      />
      <ExpiryField />
    </FormDialog>
  );
}
