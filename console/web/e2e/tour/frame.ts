import type { Tour } from "../harness";
import { startProvider } from "../harness/provider";
import { choose, click } from "../harness/steps";
import { putPdf } from "../harness/storage";

let invitation = "";

export const tour: Tour = {
  async fill(cluster) {
    await cluster.createBucket("minutes");
    await putPdf(cluster, "minutes/report.pdf", "aliceblue", "white");
    invitation = (await cluster.admin<{ path: string }>("invite", "create", "field-team", "--quotas-of", "default")).path;
    await cluster.admin(...(await startProvider(cluster)).add, "--label", "Company login");
    await cluster.admin("sso", "grant", "corp", "groups=backup", "--project", "default", "--role", "member");
  },
  stops: [
    { name: "single-sign-on", path: "/access/login", empty: true },
    { name: "invitations", path: "/access/login/invitations" },
    { name: "invite", path: "/access/login/invitations", open: (page) => click(page, "Invite") },
    { name: "sign-up", path: () => invitation, loggedOut: true },
    { name: "manual", path: "/manual/usage" },
    { name: "pdf", path: "/projects/:project/buckets/minutes/object?key=report.pdf" },
    { name: "add-rule", path: "/access/login", open: (page) => click(page, "Add rule") },
    { name: "move", path: "/projects/:project/buckets/minutes", open: (page) => choose(page, "report.pdf", "Rename or move") },
    { name: "add-tag", path: "/projects/:project/buckets/minutes/object?key=report.pdf", open: (page) => click(page, "Add tag") },
    { name: "website", path: "/projects/:project/buckets/minutes/settings", open: (page) => click(page, "Change website") },
    {
      name: "search",
      path: "/projects/:project/buckets/minutes",
      open: (page) => page.getByLabel("Search with subfolders").pressSequentially("rep\n"),
    },
    { name: "trouble", path: "/projects/:project/buckets", failedDisk: true },
    { name: "jump", path: "/account", open: (page) => page.keyboard.press("Control+k") },
    { name: "login", path: "/", loggedOut: true },
    { name: "not-found", path: "/no-such-page" },
    { name: "no-access", path: "/projects/unknown/buckets" },
    { name: "projects", path: "/account", width: 1440, open: (page) => page.getByRole("button", { name: /^Project:/ }).click() },
    { name: "drawer", path: "/account", width: 390, open: (page) => page.getByLabel("Open the navigation").click() },
  ],
};
