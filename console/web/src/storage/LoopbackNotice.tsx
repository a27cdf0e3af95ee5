import type { ReactNode } from "react";
import { Notice } from "../ui";
import { isLoopback } from "./names";

export function LoopbackNotice({ url }: { url: string }): ReactNode {
  if (!isLoopback(url)) return null;
  return (
    <Notice>
      Other computers cannot reach {new URL(url).host}. To serve them, run “halo up” with --listen and --public-host, and open the
      console under that name. See docs/first-steps.md.
    </Notice>
  );
}
