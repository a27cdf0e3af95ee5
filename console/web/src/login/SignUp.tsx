import { useQuery } from "@tanstack/react-query";
import { type ReactNode, useEffect } from "react";
import { useLocation } from "react-router";
import { NEW_PASSWORD } from "../access/fields";
import { messageOf, sessionApi } from "../api";
import { Button, Notice, TextField, useSubmit } from "../ui";

/** The page of an invitation's link, /sign-up#NAME/SECRET. */
export function SignUp(): ReactNode {
  const [name = "", secret = ""] = useLocation().hash.slice(1).replaceAll("%40", "@").split("/");
  const check = useQuery({
    queryKey: ["invitation", name, secret],
    queryFn: () => sessionApi.send("POST", "sign-up", { name, secret }),
    staleTime: "static",
  });
  useEffect(() => {
    document.title = "Sign up · Halo";
  }, []);
  const { onSubmit, busy, error } = useSubmit(async (values) => {
    const password = values.text("password");
    if (password !== values.text("repeated")) throw new Error("The passwords differ. Type them again.");
    await sessionApi.send("POST", "sign-up", { name, secret, password });
    await sessionApi.send("POST", "session", { user: name, password }).finally(() => location.replace("/"));
  });
  return (
    <main
      aria-busy={check.isPending}
      className="mx-auto flex min-h-dvh max-w-104 flex-col items-center gap-6 px-4 pt-[14dvh] pb-8"
    >
      <img src="/assets/icon.svg" alt="" className="size-12" />
      <h1 className="font-medium text-xl tracking-tight">Sign up for Halo</h1>
      {check.isError && (
        <>
          <Notice tone="bad">{messageOf(check.error)}</Notice>
          <Button to="/">Log in</Button>
        </>
      )}
      {check.isSuccess && (
        <form method="post" onSubmit={onSubmit} className="flex w-full flex-col gap-4 rounded-lg border bg-surface p-6">
          <TextField label="User name" value={name} autoComplete="username" hint="Your project gets the same name." readOnly />
          <TextField label="Password" name="password" {...NEW_PASSWORD} autoFocus />
          <TextField label="Repeat the password" name="repeated" type="password" autoComplete="new-password" required />
          <Button type="submit" kind="primary" busy={busy}>
            Sign up
          </Button>
          {error && <Notice tone="bad">{error}</Notice>}
        </form>
      )}
    </main>
  );
}
