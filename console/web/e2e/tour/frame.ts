import type { Tour } from "../harness";

export const tour: Tour = {
  stops: [
    { name: "login", path: "/", loggedOut: true },
    { name: "not-found", path: "/no-such-page" },
    { name: "no-access", path: "/projects/unknown/buckets" },
    { name: "projects", path: "/account", width: 1440, open: (page) => page.getByRole("button", { name: /^Project:/ }).click() },
    { name: "drawer", path: "/account", width: 390, open: (page) => page.getByLabel("Open the navigation").click() },
  ],
};
