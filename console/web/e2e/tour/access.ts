import type { Cluster, Stop, Tour } from "../harness";
import { createEntry, idOf } from "../harness/access";
import { choose, click, submit } from "../harness/steps";

const inDays = (days: number): Date => new Date(Date.now() + days * 86_400_000);

async function fill(cluster: Cluster): Promise<void> {
  const group = await createEntry(cluster, "group", { name: "automation", description: "Accounts of scheduled jobs" });
  for (const [project, purpose, name, description, role] of [
    ["backups", "Nightly restic repositories", "backup", "Runs the nightly backups", "member"],
    ["production", "Web servers and their assets", "deploy", "Release pipeline", "member"],
    ["compliance", "Locked audit logs", "auditor", "Yearly review", "reader"],
  ] as const) {
    const id = await createEntry(cluster, "project", { name: project, description: purpose });
    const user = await createEntry(cluster, "user", { name, description, enabled: role === "member" });
    await cluster.setRole("PUT", user, role, `projects/${id}`);
    if (role === "member") await cluster.api("identity", "PUT", `/v3/groups/${group}/users/${user}`);
  }
  await cluster.api(
    "identity",
    "PUT",
    `/v3/projects/${cluster.project}/groups/${group}/roles/${await idOf(cluster, "roles", "reader")}`,
  );
  const own = `/v3/users/${await idOf(cluster, "users", cluster.administrator.name)}`;
  for (const [name, days] of [
    ["restic-nightly", 365],
    ["migration", 7],
  ] as const) {
    await cluster.api("identity", "POST", `${own}/credentials/OS-EC2`, {
      tenant_id: cluster.project,
      name,
      expires_at: inDays(days),
    });
  }
  const application_credential = { name: "opentofu", roles: [{ name: "member" }], expires_at: inDays(90) };
  await cluster.api("identity", "POST", `${own}/application_credentials`, { application_credential });
}

function pageOf(many: string, name: string, tab = ""): Stop["path"] {
  return async (cluster) => `/access/${many}/${await idOf(cluster, many, name)}${tab}`;
}

export const tour: Tour = {
  fill,
  stops: [
    { name: "projects", path: "/access/projects" },
    {
      name: "delete-project",
      path: "/access/projects",
      open: async (page) => {
        // Names include their domain if another tour has added one.
        const label = await page.getByRole("button", { name: /^Actions for backups/ }).getAttribute("aria-label");
        await choose(page, String(label).replace("Actions for ", ""), "Delete");
      },
    },
    { name: "project", path: "/access/projects/:project" },
    { name: "quotas", path: "/access/projects/:project/quotas" },
    { name: "edit-quota", path: "/access/projects/:project/quotas", open: (page) => choose(page, "Object storage", "Edit") },
    { name: "users", path: "/access/users" },
    { name: "create-user", path: "/access/users", open: (page) => click(page, "Create user") },
    { name: "user", path: pageOf("users", "deploy") },
    { name: "user-keys", path: pageOf("users", "admin", "/keys") },
    { name: "groups", path: "/access/groups", empty: true },
    { name: "members", path: pageOf("groups", "automation", "/members") },
    { name: "roles", path: "/access/roles" },
    { name: "role", path: pageOf("roles", "member") },
    { name: "assign-role", path: pageOf("roles", "member"), open: (page) => click(page, "Assign role") },
    { name: "keys", path: "/projects/:project/keys" },
    {
      name: "new-key",
      path: "/projects/:project/keys",
      open: (page) => click(page, "Create key").then(() => submit(page, { Name: "laptop" })),
    },
    { name: "credentials", path: "/projects/:project/credentials", empty: true },
    { name: "create-credential", path: "/projects/:project/credentials", open: (page) => click(page, "Create credential") },
    { name: "account", path: "/account" },
  ],
};
