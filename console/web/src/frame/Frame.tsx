import { useQuery } from "@tanstack/react-query";
import { CircleAlert, CircleHelp, Compass, Lock } from "lucide-react";
import { Component, type ReactNode, useEffect, useMemo, useState } from "react";
import { Navigate, Route, Routes, useLocation, useMatch } from "react-router";
import { CurrentContext, messageOf, type Project, projectUrl, type Scope, type Session, scopedApi } from "../api";
import { Trouble } from "../cluster/Trouble";
import { helpUrl } from "../manual/topics";
import { UploadPanel } from "../storage/upload";
import { Button, browserStore, type Crumb, DialogHost, Empty, Loaded, Page, PlaceContext } from "../ui";
import type { PageRoute } from "./area";
import { JumpBox } from "./JumpBox";
import { currentEntry, isProjectPage, refusal, sidebarEntries } from "./navigation";
import { PAGES } from "./pages";
import { Drawer, Sidebar } from "./Sidebar";

/** The project in the URL, or else the last one used. It stays while it is open, so that a form survives the loss of a role. */
function useCurrentProject(session: Session, inUrl: string | undefined): Project | undefined {
  const [last, setLast] = useState<Project>();
  const find = (id: string | null | undefined): Project | undefined => session.projects.find((project) => project.id === id);
  const open = find(inUrl) ?? (last?.id === inUrl ? last : undefined);
  const project =
    open ?? find(last?.id ?? browserStore.getItem("project")) ?? find(session.default_project) ?? session.projects[0];
  useEffect(() => {
    setLast(project);
    if (project) browserStore.setItem("project", project.id);
  }, [project]);
  return project;
}

function useScope(scope = "unscoped", actions?: string[]): Scope {
  const api = useMemo(() => scopedApi(scope), [scope]);
  return useMemo(() => ({ api, can: (action) => actions?.includes(action) ?? false }), [api, actions]);
}

export function Frame({ session }: { session: Session }): ReactNode {
  const { pathname } = useLocation();
  const inUrl = useMatch("/projects/:project/*")?.params.project;
  const project = useCurrentProject(session, inUrl);
  const rights = useQuery({
    queryKey: ["rights", project?.scope],
    queryFn: async () =>
      project ? scopedApi(project.scope).get<{ roles: string[]; actions: string[] }>("rights") : { roles: [], actions: [] },
    // The sidebar keeps its entries while another project's rights load.
    placeholderData: (previous) => previous,
  });
  const actions = rights.data?.actions;
  const admin = useScope(session.admin?.scope, session.admin?.actions);
  const own = useScope(project?.scope, actions);
  const entries = rights.isPending ? [] : sidebarEntries(PAGES, session, project, actions ?? []);
  const entry = currentEntry(entries, pathname);
  // biome-ignore lint/correctness/useExhaustiveDependencies: each new page starts at its top.
  useEffect(() => void scrollTo(0, 0), [pathname]);

  const crumbs: Crumb[] = [];
  if (project && project.id === inUrl) crumbs.push({ label: project.name, to: projectUrl(project) });
  else if (entry) crumbs.push({ label: entry.group });
  if (entry && entry.to !== pathname) crumbs.push(entry);

  const unready = (): ReactNode => {
    if (inUrl && inUrl !== project?.id) return <Refused text="This project does not exist, or you have no role in it." />;
    if (actions && !rights.isPlaceholderData) return null;
    return (
      <Page title={rights.error ? project?.name : undefined}>
        <Loaded query={{ ...rights, data: undefined }}>{() => null}</Loaded>
      </Page>
    );
  };
  const element = (page: PageRoute): ReactNode => {
    const refused = refusal(page, session, actions ?? []);
    return (isProjectPage(page) && unready()) || (refused ? <Refused text={refused} /> : page.element);
  };
  const home =
    unready() ??
    (entries[0] ? (
      <Navigate replace to={entries[0].to} />
    ) : (
      <Refused text="You have no role in any project. Ask an administrator for one." />
    ));
  const sidebar = <Sidebar project={project} entries={entries} current={entry} />;

  return (
    <CurrentContext value={{ session, project, roles: rights.data?.roles ?? [], admin, page: inUrl ? own : admin }}>
      <PlaceContext
        value={{
          crumbs,
          icon: entry?.icon,
          navigation: <Drawer>{sidebar}</Drawer>,
          jump: (
            <>
              <JumpBox {...{ project, entries }} />
              <a
                href={helpUrl(pathname)}
                target="_blank"
                rel="noopener"
                title="Help"
                aria-label="Help"
                className="rounded-md p-2.5 text-muted hover:bg-hover hover:text-ink"
              >
                <CircleHelp />
              </a>
            </>
          ),
          notice: <Trouble />,
        }}
      >
        <a href="#content" className="fixed top-2 left-2 z-50 not-focus:-translate-y-20 rounded-md bg-accent p-2.5 text-page">
          Skip to content
        </a>
        <aside className="fixed inset-y-0 w-60 max-lg:hidden">{sidebar}</aside>
        <div className="flex min-h-dvh flex-col lg:pl-60">
          <ErrorBoundary pathname={pathname}>
            <DialogHost>
              <Routes key={pathname}>
                {PAGES.map((page) => (
                  <Route
                    key={page.path}
                    path={isProjectPage(page) ? `/projects/:project/${page.path}` : page.path}
                    element={element(page)}
                  />
                ))}
                <Route path="/" element={home} />
                <Route path="/projects/:project" element={home} />
                <Route path="*" element={<NotFound />} />
              </Routes>
              <UploadPanel />
            </DialogHost>
          </ErrorBoundary>
        </div>
      </PlaceContext>
    </CurrentContext>
  );
}

function Refused({ text }: { text: string }): ReactNode {
  return (
    <Page title="No access">
      <Empty icon={Lock} tone="neutral" title="This page is not available" text={text} />
    </Page>
  );
}

function NotFound(): ReactNode {
  return (
    <Page title="Not found">
      <Empty
        icon={Compass}
        tone="neutral"
        title="No page has this address"
        action={<Button to="/">Go to the start page</Button>}
      />
    </Page>
  );
}

/** A page that throws leaves the sidebar usable. */
class ErrorBoundary extends Component<{ pathname: string; children: ReactNode }, { error: string }> {
  state = { error: "" };

  static getDerivedStateFromError(error: unknown): { error: string } {
    return { error: messageOf(error) };
  }

  componentDidUpdate(before: { pathname: string }, state: { error: string }): void {
    if (state.error && before.pathname !== this.props.pathname) this.setState({ error: "" });
  }

  render(): ReactNode {
    if (!this.state.error) return this.props.children;
    const reload = <Button onClick={() => location.reload()}>Reload</Button>;
    return (
      <Page title="Error">
        <Empty icon={CircleAlert} tone="bad" title="This page could not be shown" text={this.state.error} action={reload} />
      </Page>
    );
  }
}
