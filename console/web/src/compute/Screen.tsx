import { MonitorOff } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useData } from "../api";
import { Button, Empty, Loaded } from "../ui";
import { send, vmPath } from "./requests";
import { hasScreen, type Vm } from "./vm";

const KINDS = {
  screen: { page: "/vnc/", remote_console: { protocol: "vnc", type: "novnc" } },
  terminal: { page: "/vnc/serial", remote_console: { protocol: "serial", type: "serial" } },
};

type Props = { vm: Vm; kind?: keyof typeof KINDS };

export function Screen({ vm, kind = "screen" }: Props): ReactNode {
  if (hasScreen(vm)) return <Connection vm={vm} kind={kind} />;
  return <Empty icon={MonitorOff} title={`No ${kind}`} text={`The ${kind} appears here while the VM is running.`} />;
}

function Connection({ vm, kind }: Required<Props>): ReactNode {
  // A URL works once, so it is neither cached nor refreshed.
  const [attempt, setAttempt] = useState(Math.random);
  const { page, ...request } = KINDS[kind];
  const query = useData(
    ["vm screen", attempt],
    (api) => send<{ remote_console: { url: string } }>(api, "POST", `${vmPath(vm.id)}/remote-consoles`, request),
    { staleTime: "static", gcTime: 0 },
  );
  return (
    <div className="flex flex-col gap-3">
      <Loaded query={query} height="h-[65vh]">
        {({ remote_console: { url } }) => (
          <>
            {/* The browser may not reach the Compute API's port, so it uses the same page at the console's address. */}
            <iframe
              key={url}
              title={`VM ${kind}`}
              src={`${page}#token=${url.split("=").at(-1)}`}
              className="h-[65vh] w-full rounded-lg border"
            />
            <Button className="self-end" onClick={() => setAttempt(Math.random)}>
              Reconnect
            </Button>
          </>
        )}
      </Loaded>
    </div>
  );
}
