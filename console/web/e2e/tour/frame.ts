import type { Tour } from "../harness";
import { startProvider } from "../harness/provider";

export const tour: Tour = {
  async fill(cluster) {
    await cluster.admin(...(await startProvider(cluster)).add, "--label", "Company login");
    await cluster.admin("sso", "grant", "corp", "groups=backup", "--project", "default", "--role", "member");
  },
  stops: [
    { name: "single-sign-on", path: "/access/sso", empty: true },
    { name: "trouble", path: "/projects/:project/buckets", failedDisk: true },
    { name: "jump", path: "/account", open: (page) => page.keyboard.press("Control+k") },
    { name: "login", path: "/", loggedOut: true },
    { name: "not-found", path: "/no-such-page" },
    { name: "no-access", path: "/projects/unknown/buckets" },
    { name: "projects", path: "/account", width: 1440, open: (page) => page.getByRole("button", { name: /^Project:/ }).click() },
    { name: "drawer", path: "/account", width: 390, open: (page) => page.getByLabel("Open the navigation").click() },
  ],
};
