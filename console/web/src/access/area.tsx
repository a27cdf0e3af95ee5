import { Bot, KeyRound, LogIn } from "lucide-react";
import type { Area } from "../frame/area";
import { Account } from "./Account";
import { Credentials } from "./Credentials";
import { EntryList, TITLES } from "./EntryList";
import { ICONS } from "./EntryName";
import { EntryPage, TABS } from "./EntryPage";
import { Invitations } from "./Invitations";
import { Providers } from "./Providers";
import { S3Keys } from "./S3Keys";

const READ = "identity:list_users";

export const area: Area = [
  {
    path: "keys",
    element: <S3Keys />,
    service: "s3",
    action: "identity:get_credential",
    nav: { group: "Storage", label: "S3 keys", icon: KeyRound },
  },
  {
    path: "credentials",
    element: <Credentials />,
    action: "identity:get_application_credential",
    nav: { group: "Project", label: "App credentials", icon: Bot },
  },
  ...(["project", "user", "group", "role"] as const).flatMap(
    (kind): Area => [
      {
        path: `/access/${kind}s`,
        element: <EntryList kind={kind} />,
        action: READ,
        nav: { group: "Access", label: TITLES[kind], icon: ICONS[kind] },
      },
      { path: `/access/${kind}s/:id`, element: <EntryPage kind={kind} />, action: READ },
    ],
  ),
  ...TABS.map(({ kind, tab, action = READ }) => ({
    path: `/access/${kind}s/:id/${tab}`,
    element: <EntryPage kind={kind} tab={tab} />,
    action,
  })),
  {
    path: "/access/login",
    element: <Providers />,
    service: "admin",
    action: "cluster:read",
    nav: { group: "Access", label: "Login and sign-up", icon: LogIn },
  },
  { path: "/access/login/invitations", element: <Invitations />, service: "admin", action: "cluster:read" },
  { path: "/account", element: <Account /> },
];
