import type { ReactNode } from "react";
import { Notice } from "../ui";
import { isLoopback } from "./names";

export function LoopbackNotice({ url }: { url: string }): ReactNode {
  if (!isLoopback(url)) return null;
  return (
    <Notice>
      Other computers cannot reach {new URL(url).host}. To serve them, run “halo up” with --listen, --public-host and either --tls
      or --console-allow-http. Then open the console under that name.{" "}
      <a className="link" href="/manual/first-steps#the-web-console" target="_blank" rel="noopener">
        The manual
      </a>{" "}
      has the steps.
    </Notice>
  );
}
