import { CircleUser } from "lucide-react";
import type { ReactNode } from "react";
import { ApiError, projectUrl, queries, useApi, useData, useSession } from "../api";
import {
  Button,
  Facts,
  FormDialog,
  LoadError,
  Name,
  Notice,
  Page,
  Section,
  Table,
  TextField,
  Time,
  useDialog,
  type Values,
} from "../ui";
import { entryPath } from "./directory";
import { ICONS } from "./EntryName";
import { Expiry, NewPasswordFields, newPassword } from "./fields";

interface OwnUser {
  password_expires_at: string | null;
  options: { lock_password?: boolean; ignore_password_expiry?: boolean };
}

function ChangePassword(): ReactNode {
  const api = useApi();
  const { id } = useSession().user;
  const change = async (values: Values): Promise<void> => {
    const user = { original_password: values.text("current"), password: newPassword(values) };
    await api.send("POST", `${entryPath("user", id)}/password`, { user }).catch((error: unknown) => {
      const isWrong = error instanceof ApiError && error.status === 401;
      throw isWrong ? new Error("The current password is wrong, or too many attempts have failed.") : error;
    });
    queries.setQueryData(["session"], null);
    // Reloading it would only fail, now that the session has ended.
    queries.removeQueries({ predicate: ({ queryKey }) => queryKey[0] !== "session" });
  };
  return (
    <FormDialog
      title="Change password"
      description="You are logged out everywhere. Update the openrc and clouds.yaml files that contain the password. S3 keys and application credentials keep working."
      submit="Change password"
      done="Password changed. Log in with the new one."
      onSubmit={change}
    >
      <TextField label="Current password" name="current" type="password" autoComplete="current-password" required />
      <NewPasswordFields />
    </FormDialog>
  );
}

export function Account(): ReactNode {
  const { user, projects } = useSession();
  const show = useDialog();
  const query = useData(["access", "account"], (api) => api.get<{ user: OwnUser }>(entryPath("user", user.id)));
  const own = query.data?.user;
  const until = useSession().access_until_ms;
  const fixed = user.local
    ? !!own?.options.lock_password && "Set by an administrator"
    : until
      ? "Managed by your identity provider"
      : "Managed in LDAP";
  return (
    <Page
      title="Account"
      icon={CircleUser}
      buttons={
        !fixed && (
          <Button kind="primary" onClick={() => show(<ChangePassword />)}>
            Change password
          </Button>
        )
      }
    >
      <LoadError query={query} />
      {until && (
        <Notice>
          Your keys, credentials and share links stop working on <Time value={until} />, unless you log in again.
        </Notice>
      )}
      <Facts
        facts={{
          User: user.name,
          Domain: user.domain.name,
          ID: user.id,
          Password: fixed,
          "Password expiry": !fixed && !query.error && own && (
            <Expiry at={own.options.ignore_password_expiry ? null : own.password_expires_at} />
          ),
        }}
      />
      <Section title="Your projects">
        <Table
          label="Your projects"
          rows={projects}
          rowKey={(project) => project.id}
          columns={[
            { header: "Name", cell: (project) => <Name to={projectUrl(project)}>{project.name}</Name> },
            { header: "Domain", cell: (project) => project.domain },
          ]}
          empty={{ icon: ICONS.project, title: "No projects", text: "Ask an administrator for a role in a project." }}
        />
      </Section>
    </Page>
  );
}
