import { Dialog } from "@base-ui/react/dialog";
import { ChevronRight, ChevronsUpDown, CircleUser, MenuIcon, X } from "lucide-react";
import type { ReactNode } from "react";
import { Link, useLocation, useNavigate } from "react-router";
import { logOut, messageOf, type Project, projectUrl, scopedApi, useData, useSession } from "../api";
import { Button, Menu, Name, setTheme, toast, useTheme } from "../ui";
import { type Entry, isProjectPage } from "./navigation";

const TRIGGER = "flex w-full items-center gap-2.5 rounded-md px-2.5 text-left hover:bg-hover";

interface SidebarProps {
  project?: Project;
  entries: Entry[];
  current?: Entry;
}

/** Members may not list hosts, but a zone is available only if one of them works. */
function useHasHosts({ project, entries }: SidebarProps): boolean {
  type Zones = { availabilityZoneInfo: { zoneState: { available: boolean } }[] };
  const { data, isError } = useData(["zones"], (api) => api.get<Zones>("compute/v2.1/os-availability-zone"), {
    api: scopedApi(project?.scope ?? ""),
    enabled: entries.some(({ page }) => page.path === "vms"),
    staleTime: "static",
    placeholderData: (previous) => previous,
  });
  return data?.availabilityZoneInfo.some(({ zoneState }) => zoneState.available) ?? isError;
}

export function Sidebar({ project, entries, current }: SidebarProps): ReactNode {
  const closed = useHasHosts({ project, entries }) ? [] : ["Compute", "Network"];
  return (
    <div className="flex h-full flex-col border-r bg-surface">
      <div className="flex h-14 shrink-0 items-center border-b px-2">
        <ProjectSwitcher project={project} current={current} />
      </div>
      <nav aria-label="Main" className="flex-1 space-y-2.5 overflow-y-auto px-2 py-4">
        {[...Map.groupBy(entries, ({ group }) => group)].map(([group, links]) => (
          <details key={group} className="group/section" open={group === current?.group || !closed.includes(group)}>
            <summary className="caption flex h-6 items-center justify-between rounded-md px-2.5 hover:text-ink">
              {group} <ChevronRight className="size-3 group-open/section:rotate-90" />
            </summary>
            {links.map(({ to, label, icon: Icon }) => (
              <Link
                key={to}
                to={to}
                aria-current={to === current?.to ? "page" : undefined}
                className="group flex h-7 items-center gap-2.5 rounded-md px-2.5 hover:bg-hover aria-[current]:bg-accent-soft aria-[current]:font-medium aria-[current]:text-accent"
              >
                <Icon className="text-muted group-aria-[current]:text-accent" />
                {label}
              </Link>
            ))}
          </details>
        ))}
      </nav>
      <div className="border-t p-2">
        <AccountMenu />
      </div>
    </div>
  );
}

function ProjectSwitcher({ project, current }: Omit<SidebarProps, "entries">): ReactNode {
  const { projects } = useSession();
  const navigate = useNavigate();
  const logo = <img src="/assets/icon.svg" alt="" className="size-7" />;
  if (!project) return <p className="flex items-center gap-2.5 px-2.5 font-medium text-base">{logo} Halo</p>;
  const hasDomains = projects.some(({ domain }) => domain !== project.domain);
  const section = current && isProjectPage(current.page) ? `/${current.page.path}` : "";
  return (
    <Menu
      items={projects.map((other) => ({
        label: hasDomains ? `${other.name} (${other.domain})` : other.name,
        current: other.id === project.id,
        onSelect: () => navigate(projectUrl(other) + section),
      }))}
      trigger={
        <button type="button" aria-label={`Project: ${project.name}`} className={`${TRIGGER} h-11`}>
          {logo}
          <span className="min-w-0 flex-1 font-medium">
            <span className="caption block">Project</span> <Name>{project.name}</Name>
          </span>
          <ChevronsUpDown className="text-muted" />
        </button>
      }
    />
  );
}

function AccountMenu(): ReactNode {
  const { user, version } = useSession();
  const navigate = useNavigate();
  const isDark = useTheme() === "dark";
  return (
    <Menu
      items={[
        { label: "Account", onSelect: () => navigate("/account") },
        { label: isDark ? "Light theme" : "Dark theme", onSelect: () => setTheme(isDark ? "light" : "dark") },
        { label: `Licences of Halo ${version}`, onSelect: () => open("/assets/licenses.txt") },
        { label: "Log out", onSelect: () => logOut().catch((error) => toast(messageOf(error), "bad")) },
      ]}
      trigger={
        <button type="button" aria-label={`Account: ${user.name}`} className={`${TRIGGER} h-9`}>
          <span className="min-w-0 flex-1">
            <Name icon={CircleUser}>{user.name}</Name>
          </span>
          <ChevronsUpDown className="text-muted" />
        </button>
      }
    />
  );
}

/** The sidebar of small screens. Any navigation closes it. */
export function Drawer({ children }: { children: ReactNode }): ReactNode {
  return (
    <Dialog.Root key={useLocation().key}>
      <Dialog.Trigger
        render={<Button kind="quiet" icon={MenuIcon} aria-label="Open the navigation" className="-ml-2 lg:hidden" />}
      />
      <Dialog.Portal>
        <Dialog.Backdrop className="fixed inset-0 bg-shade" />
        <Dialog.Popup aria-label="Navigation" className="fixed inset-y-0 left-0 w-76 pr-12 outline-none">
          {children}
          <Dialog.Close render={<Button icon={X} aria-label="Close" className="absolute top-2.5 right-0" />} />
        </Dialog.Popup>
      </Dialog.Portal>
    </Dialog.Root>
  );
}
