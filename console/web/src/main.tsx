import { Outage, useHealth } from "./cluster/Trouble";
import { SignUp } from "./login/SignUp";
import { finishSingleSignOn } from "./login/sso";
import "./styles.css";
import { CSPProvider } from "@base-ui/react/csp-provider";
import { focusManager, QueryClientProvider, useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { createRoot } from "react-dom/client";
import { BrowserRouter, useLocation } from "react-router";
import { queries, type Session, sessionApi } from "./api";
import { Frame } from "./frame/Frame";
import { Login } from "./login/Login";
import { LoadError, restoreTheme, Toasts } from "./ui";

let firstUser: string | undefined;

function App(): ReactNode {
  const session = useQuery({ queryKey: ["session"], queryFn: () => sessionApi.get<Session | null>("session") });
  const isDown = useHealth(true)?.available === false;
  const { pathname } = useLocation();
  if (pathname === "/sign-up") return <SignUp />;
  if (session.data === null) return <Login />;
  if (!session.data) {
    return (
      <main aria-busy={!session.error && !isDown} className="mx-auto grid min-h-dvh max-w-xl place-items-center p-4">
        {isDown && <h1 className="sr-only">Halo</h1>}
        {isDown ? <Outage /> : <LoadError query={session} />}
      </main>
    );
  }
  firstUser ??= session.data.user.id;
  if (firstUser === session.data.user.id) return <Frame session={session.data} />;
  // Another user logged in, perhaps in another tab. The first user's data and uploads must not stay in memory.
  location.assign("/");
  return null;
}

// TanStack Query watches only visibility, which does not change when the user returns from a terminal beside the page.
addEventListener("focus", () => focusManager.onFocus());
restoreTheme();
void finishSingleSignOn().then(() =>
  createRoot(document.getElementById("root") as HTMLElement).render(
    <CSPProvider disableStyleElements>
      <QueryClientProvider client={queries}>
        <BrowserRouter useTransitions={false}>
          <App />
          <Toasts />
        </BrowserRouter>
      </QueryClientProvider>
    </CSPProvider>,
  ),
);
