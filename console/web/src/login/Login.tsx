import { type ReactNode, useEffect, useState } from "react";
import { NEW_PASSWORD } from "../access/fields";
import { ApiError, queries, type Session, sessionApi } from "../api";
import { Outage } from "../cluster/Trouble";
import { Button, browserStore, Disclosure, Notice, TextField, useSubmit } from "../ui";
import { SingleSignOn } from "./sso";

/** Responses that ask for one more field. */
const STEPS = ["passcode_required", "password_expired"];

export function Login(): ReactNode {
  const [asked, setAsked] = useState<string[]>([]);
  const lastDomain = browserStore.getItem("domain") ?? "";
  useEffect(() => {
    document.title = "Log in · Halo";
  }, []);

  const { onSubmit, busy, error } = useSubmit(async (values) => {
    if (values.text("new") !== values.text("repeated")) throw new Error("The new passwords differ. Type them again.");
    const domain = values.text("domain").trim();
    try {
      const session = await sessionApi.send<Session>("POST", "session", {
        user: values.text("user").trim(),
        password: values.text("password"),
        domain: domain || undefined,
        passcode: values.text("passcode").replaceAll(" ", "") || undefined,
        new_password: values.text("new") || undefined,
      });
      browserStore.setItem("domain", domain);
      if (!(await sessionApi.get("session"))) throw new Error("The browser did not keep the login. Allow cookies for this site.");
      queries.removeQueries({ type: "inactive" });
      queries.setQueryData(["session"], session);
      void queries
        .getQueryCache()
        .find({ queryKey: ["health"] })
        ?.fetch(undefined, { cancelRefetch: true })
        .catch(() => {});
    } catch (failure) {
      if (!(failure instanceof ApiError && STEPS.includes(failure.code)) || asked.includes(failure.code)) throw failure;
      setAsked([...asked, failure.code]);
    }
  });

  return (
    <main className="flex min-h-dvh flex-col items-center gap-6 px-4 pt-[14dvh] pb-8">
      <img src="/assets/icon.svg" alt="" className="size-12" />
      <h1 className="font-medium text-xl tracking-tight">Log in to Halo</h1>
      <div className="w-full max-w-sm empty:hidden">
        <Outage />
      </div>
      <form method="post" onSubmit={onSubmit} className="flex w-full max-w-sm flex-col gap-4 rounded-lg border bg-surface p-6">
        <TextField label="User name" name="user" autoComplete="username" required autoFocus onChange={() => setAsked([])} />
        <TextField label="Password" name="password" type="password" autoComplete="current-password" required />
        {asked.includes("passcode_required") && (
          <TextField
            label="One-time password"
            hint="The six digits in your authenticator app."
            name="passcode"
            inputMode="numeric"
            autoComplete="one-time-code"
            required
            autoFocus
          />
        )}
        {asked.includes("password_expired") && (
          <>
            <Notice tone="warn">Your password has expired. Choose a new one.</Notice>
            <TextField label="New password" name="new" {...NEW_PASSWORD} autoFocus />
            <TextField label="Repeat the new password" name="repeated" type="password" autoComplete="new-password" required />
          </>
        )}
        <Disclosure label="Use another domain" open={lastDomain !== ""}>
          <TextField
            label="Domain"
            name="domain"
            placeholder="Default"
            defaultValue={lastDomain}
            hint="LDAP users enter their directory's domain."
          />
        </Disclosure>
        <Button type="submit" kind="primary" busy={busy}>
          Log in
        </Button>
        {error && <Notice tone="bad">{error}</Notice>}
      </form>
      <SingleSignOn />
    </main>
  );
}
