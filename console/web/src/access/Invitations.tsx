import { MailPlus } from "lucide-react";
import type { ReactNode } from "react";
import { path, useApi, useCan, useData } from "../api";
import {
  Button,
  Code,
  Dialog,
  FieldRow,
  FormDialog,
  Page,
  run,
  SelectField,
  Table,
  TextField,
  Time,
  useDialog,
  type Values,
} from "../ui";
import { LOGIN_TABS } from "./Providers";

type Invitation = { name: string; role: string; expires_ms: number };

function Invite(): ReactNode {
  const api = useApi();
  const create = async (values: Values): Promise<ReactNode> => {
    const wanted = {
      quotas_of: values.text("template"),
      role: values.text("role"),
      valid_s: Number(values.text("days")) * 86_400,
    };
    const issued = await api.send<{ path: string }>("POST", path`admin/v1/invitations/${values.text("name")}`, wanted);
    return (
      <Dialog wide title="Send this link" description="It works once, for whoever has it, and is not shown again.">
        <Code label="link">{location.origin + issued.path}</Code>
      </Dialog>
    );
  };
  return (
    <FormDialog title="Invite" submit="Create link" onSubmit={create}>
      <TextField label="Name" name="name" hint="Of the new user and the new project." maxLength={64} required />
      <TextField label="With the quotas of" name="template" hint="The name or id of an existing project." required />
      <FieldRow>
        <SelectField label="Role" name="role" options={["member", "manager"]} />
        <TextField label="Valid for days" name="days" type="number" min={1} max={90} defaultValue={7} required />
      </FieldRow>
    </FormDialog>
  );
}

export function Invitations(): ReactNode {
  const [api, show, canChange] = [useApi(), useDialog(), useCan()("cluster:write")];
  const query = useData(["access", "invitations"], (client) => client.get<{ invitations: Invitation[] }>("admin/v1/invitations"));
  const revoke = (name: string): Promise<void> =>
    run(() => api.send("DELETE", path`admin/v1/invitations/${name}`), "Revoked the invitation");
  return (
    <Page
      title="Invitations"
      tabs={LOGIN_TABS}
      buttons={
        canChange && (
          <Button kind="primary" icon={MailPlus} onClick={() => show(<Invite />)}>
            Invite
          </Button>
        )
      }
    >
      <Table
        label="Invitations"
        query={query}
        rows={query.data?.invitations}
        rowKey={({ name }) => name}
        columns={[
          { header: "Name", cell: ({ name }) => name },
          { header: "Expires", cell: ({ expires_ms }) => <Time value={expires_ms} /> },
          { header: "Role", cell: ({ role }) => role },
        ]}
        actions={({ name }) => [canChange && { label: "Revoke", danger: true, onSelect: () => revoke(name) }]}
        empty={{
          icon: MailPlus,
          title: "No open invitations",
          text: "An invitation is a link that creates one user with a project.",
          action: canChange && <Button onClick={() => show(<Invite />)}>Create the first link</Button>,
        }}
      />
    </Page>
  );
}
