import type { ReactNode } from "react";
import { useApi } from "../api";
import type { FreeSpace, FullStatus, NewCopies } from "../api/admin.generated";
import { Button, FormDialog, formatBytes, Notice, plural, useDialog, visible } from "../ui";
import { change } from "./requests";

function describe({ policy, pieces, pieces_needed: needed, bytes }: FreeSpace): string {
  const kept = needed > 1 ? `${needed} data and ${pieces - needed} parity fragments` : plural(pieces, "copy", "copies");
  return `${visible(policy)} keeps ${kept}${bytes === null ? "" : ` and can store about ${formatBytes(bytes)} more`}. `;
}

/** What the cluster survives, and the number of metadata copies. */
export function Redundancy({ status, canChange }: { status: FullStatus; canChange: boolean }): ReactNode {
  const show = useDialog();
  const { survives, metadata_copies: copies, nodes } = status;
  if (!survives) return null;
  const other = copies === 3 ? 5 : 3;
  return (
    <section aria-label="Redundancy" className="flex flex-wrap items-center justify-between gap-x-6 gap-y-2">
      {status.free_space.some(({ pieces }) => pieces === 1) && (
        <div className="w-full">
          <Notice tone="warn">Data with a single copy is lost with its disk. Keep a backup elsewhere.</Notice>
        </div>
      )}
      <p className="wrap-anywhere w-full text-muted">{status.free_space.map(describe)}</p>
      <p className="wrap-anywhere min-w-0 text-muted">
        The cluster now survives {visible(survives.sentence)}.
        {copies &&
          ` The metadata is set to ${copies} copies${nodes.length < copies ? ", but has at most one on each node" : ""}.`}
      </p>
      {canChange && copies && (other < copies || nodes.length >= other) && (
        <Button onClick={() => show(<ChangeCopies copies={other} />)}>{`Keep ${other} metadata copies`}</Button>
      )}
    </section>
  );
}

function ChangeCopies({ copies }: { copies: number }): ReactNode {
  const api = useApi();
  return (
    <FormDialog
      title={`Keep ${copies} copies of the metadata`}
      submit="Change"
      done="The change has started"
      danger={copies === 3}
      onSubmit={() => change(api, "metadata/copies", { copies, force: false } satisfies NewCopies).then(() => undefined)}
    >
      <p>
        {copies === 5
          ? "The metadata then survives the loss of any two nodes, and takes two thirds more space."
          : "The metadata then survives the loss of only one node."}{" "}
        The cluster keeps serving during the change.
      </p>
    </FormDialog>
  );
}
