//     sessionStorage  sso.v1       JSON   the login in progress: the server's ticket, and the page to return to
//     localStorage    logged-out   "1"    the provider's own session must not log the next person in

import { useQuery } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { messageOf, path, sessionApi } from "../api";
import { Button, browserStore, Notice, tabStore, useSubmit } from "../ui";

type Provider = { name: string; label: string };

let failure = "";

/** Ends a login if the provider has just sent the browser back. */
export async function finishSingleSignOn(): Promise<void> {
  const name = /^\/sso\/([a-z\d-]+)$/.exec(location.pathname)?.[1];
  if (!name) return;
  const { state, code, error } = Object.fromEntries(new URLSearchParams(location.search));
  const { ticket, page = "/" } = JSON.parse(tabStore.getItem("sso.v1") || "{}");
  tabStore.setItem("sso.v1", "");
  history.replaceState(null, "", location.origin + page);
  try {
    if (!ticket) throw new Error("This login was not started in this tab, or has expired. Log in again.");
    // Anybody can write a link with an error's description, so only its code is shown.
    if (!code) throw new Error(`The identity provider refused the login (${/^[a-z_]{1,40}$/.exec(error ?? "") ?? "no code"}).`);
    await sessionApi.send("POST", path`sso/${name}/finish`, { ticket, state: state ?? "", code });
    browserStore.setItem("logged-out", "");
  } catch (cause) {
    failure = messageOf(cause);
  }
}

function ProviderButton({ name, label }: Provider): ReactNode {
  const { onSubmit, busy, error } = useSubmit(async () => {
    const prompt = !!(failure || browserStore.getItem("logged-out"));
    const { url, ticket } = await sessionApi.send<{ url: string; ticket: string }>("POST", path`sso/${name}/begin`, { prompt });
    tabStore.setItem("sso.v1", JSON.stringify({ ticket, page: location.pathname + location.search }));
    location.assign(url);
  });
  return (
    <form onSubmit={onSubmit} className="flex flex-col gap-3">
      <Button type="submit" busy={busy}>{`Log in with ${label}`}</Button>
      {error && <Notice tone="bad">{error}</Notice>}
    </form>
  );
}

export function SingleSignOn(): ReactNode {
  const { data } = useQuery({ queryKey: ["providers"], queryFn: () => sessionApi.get<Provider[]>("sso") });
  return (
    <div className="flex w-full max-w-sm flex-col gap-3 empty:hidden">
      {data?.map((provider) => (
        <ProviderButton key={provider.name} {...provider} />
      ))}
      {failure && <Notice tone="bad">{failure}</Notice>}
    </div>
  );
}
