import type { ReactNode } from "react";
import { useMatch, useNavigate } from "react-router";
import { useApi } from "../api";
import { Confirm, FormDialog, type MenuItems, run, useDialog } from "../ui";
import { entryPath, type Kind } from "./directory";
import { EditEntry, type EntryProps } from "./EntryForm";
import { NewPasswordFields, newPassword } from "./fields";
import { useContents } from "./Leftovers";
import { Remove } from "./Remove";
import { allowed, involves } from "./rules";

const LOSSES: Record<Kind, string> = {
  project: "Its role assignments, S3 keys and application credentials are deleted, and its share links stop working.",
  user: "The user's roles, S3 keys and application credentials are deleted, and their share links stop working. Buckets, images and VMs stay with their projects.",
  group: "Its members lose the roles that they have through this group. The users themselves stay.",
  role: "Every user and group that has this role loses it.",
};

function DeleteEntry({ kind, entry }: EntryProps): ReactNode {
  const navigate = useNavigate();
  const isList = useMatch(`/access/${kind}s`);
  const contents = useContents(kind === "project" && entry.id);
  return (
    <Remove
      disabled={!contents.mayDelete}
      title={`Delete ${entry.name}?`}
      submit={`Delete ${kind}`}
      done={`Deleted ${entry.name}`}
      name={kind === "project" || kind === "user" ? entry.name : undefined}
      target={entryPath(kind, entry.id)}
      removed={involves(kind, entry.id)}
      onDone={() => isList || navigate(`/access/${kind}s`)}
    >
      <p>{LOSSES[kind]} This cannot be undone.</p>
      {contents.notice}
    </Remove>
  );
}

/** The menu of a project, user, group or role, for its row and its page. */
export function useEntryActions(): (props: EntryProps) => MenuItems {
  const api = useApi();
  const show = useDialog();
  return (props) => {
    const { directory, kind, entry } = props;
    const may = allowed(directory, kind, entry);
    const change = (fields: object): Promise<unknown> => api.send("PATCH", entryPath(kind, entry.id), { [kind]: fields });
    const password = (
      <FormDialog
        title={`Set the password of ${entry.name}`}
        description="The user is logged out everywhere. S3 keys and application credentials keep working."
        submit="Set password"
        done="Password set"
        onSubmit={async (values) => change({ password: newPassword(values) })}
      >
        <NewPasswordFields />
      </FormDialog>
    );
    const disable = (
      <Confirm
        title={`Disable ${entry.name}?`}
        submit="Disable"
        done={`Disabled ${entry.name}`}
        onSubmit={() => change({ enabled: false })}
      >
        Logins, S3 keys, application credentials and share links of this {kind} stop working until you enable it again. Data
        stays, and VMs keep running.
      </Confirm>
    );
    return [
      may.edit && { label: "Edit", onSelect: () => show(<EditEntry {...props} />) },
      may.password && { label: "Set password", onSelect: () => show(password) },
      may.enable && { label: "Enable", onSelect: () => run(() => change({ enabled: true }), `Enabled ${entry.name}`) },
      may.disable && { label: "Disable", onSelect: () => show(disable) },
      may.delete && { label: "Delete", danger: true, onSelect: () => show(<DeleteEntry {...props} />) },
    ];
  };
}
