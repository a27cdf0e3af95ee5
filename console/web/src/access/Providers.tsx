import { LogIn, Plus } from "lucide-react";
import { type ReactNode, useState } from "react";
import { path, useApi, useCan, useData } from "../api";
import {
  Button,
  Checkbox,
  Code,
  Confirm,
  Empty,
  Facts,
  FieldRow,
  FormDialog,
  Loaded,
  None,
  Page,
  plural,
  Section,
  SelectField,
  Table,
  TextField,
  useDialog,
  visible,
} from "../ui";

type Rule = { claim: string; value: string; grants: { role: string; on: string }[] };
type Provider = { name: string; label: string; issuer: string; client_id: string; access_s: number; rules: Rule[] };

export const LOGIN_TABS = [
  { label: "Single sign-on", to: "/access/login" },
  { label: "Invitations", to: "/access/login/invitations" },
];

function AddRule({ provider }: { provider: string }): ReactNode {
  const api = useApi();
  const [isOwn, setOwn] = useState(false);
  return (
    <FormDialog
      title="Add rule"
      description="It applies from each user’s next login."
      submit="Add"
      done="Added the rule"
      onSubmit={(values) => api.send("POST", path`admin/v1/sso/providers/${provider}/grant`, Object.fromEntries(values))}
    >
      <FieldRow>
        <TextField label="Claim" name="claim" defaultValue="groups" required />
        <TextField label="Value" name="value" required />
      </FieldRow>
      <Checkbox label="Create a project for each user" checked={isOwn} onChange={({ target }) => setOwn(target.checked)} />
      <FieldRow>
        <TextField
          label={isOwn ? "With the quotas of the project" : "Project"}
          name={isOwn ? "quotas_of" : "project"}
          hint="Its name or id."
          required
        />
        <SelectField label="Role" name="role" options={["reader", "member", "manager"]} defaultValue="member" />
      </FieldRow>
    </FormDialog>
  );
}

function ProviderSection({ name, label, issuer, client_id, access_s, rules }: Provider): ReactNode {
  const api = useApi();
  const show = useDialog();
  const canChange = useCan()("cluster:write");
  const remove = ({ claim, value }: Rule): void =>
    show(
      <Confirm
        title="Delete rule"
        submit="Delete"
        done="Deleted the rule"
        onSubmit={() => api.send("POST", path`admin/v1/sso/providers/${name}/revoke`, { claim, value })}
      >
        Users with {visible(`${claim}=${value}`)} lose its roles at once, and so do their keys.
      </Confirm>,
    );
  const add = canChange && (
    <Button icon={Plus} onClick={() => show(<AddRule provider={name} />)}>
      Add rule
    </Button>
  );
  return (
    <Section title={label} buttons={add}>
      <Facts
        facts={{
          Issuer: issuer,
          "Client id": client_id,
          "Redirect URI": `${location.origin}/sso/${name}`,
          "Keys work for": `${plural(access_s / 86_400, "day")} after a login`,
        }}
      />
      <Table
        label={`Rules of ${label}`}
        rows={rules}
        rowKey={({ claim, value }) => `${claim}=${value}`}
        columns={[
          { header: "Claim", cell: ({ claim, value }) => `${claim}=${value}` },
          { header: "Roles", cell: ({ grants }) => grants.map(({ role, on }) => `${role} on ${on}`).join(", ") || <None /> },
        ]}
        actions={(rule) => [canChange && { label: "Delete", danger: true, onSelect: () => remove(rule) }]}
        empty={{ icon: LogIn, title: "No rules", text: "Only users who match a rule can log in." }}
      />
    </Section>
  );
}

export function Providers(): ReactNode {
  const query = useData(["access", "providers"], (api) => api.get<{ providers: Provider[] }>("admin/v1/sso/providers"));
  const none = (
    <>
      <Empty
        icon={LogIn}
        title="No identity provider"
        text={`Register a client at your OpenID Connect provider, with the redirect URI ${location.origin}/sso/corp. Then run this on a node.`}
      />
      <Code label="command that adds a provider">halo admin sso add corp ISSUER_URL --client-id ID --secret-file FILE</Code>
    </>
  );
  return (
    <Page title="Single sign-on" tabs={LOGIN_TABS}>
      <Loaded query={query}>
        {({ providers }) => (providers.length > 0 ? providers.map((one) => <ProviderSection key={one.name} {...one} />) : none)}
      </Loaded>
    </Page>
  );
}
