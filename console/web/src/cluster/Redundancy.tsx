import type { ReactNode } from "react";
import { useApi } from "../api";
import type { FullStatus, NewCopies } from "../api/admin.generated";
import { Button, FormDialog, useDialog, visible } from "../ui";
import { change } from "./requests";

/** What the cluster survives, and the number of metadata copies. */
export function Redundancy({ status, canChange }: { status: FullStatus; canChange: boolean }): ReactNode {
  const show = useDialog();
  const { survives, metadata_copies: copies, nodes } = status;
  if (!survives) return null;
  const other = copies === 3 ? 5 : 3;
  return (
    <section aria-label="Redundancy" className="flex flex-wrap items-center justify-between gap-x-6 gap-y-2">
      <p className="wrap-anywhere min-w-0 text-muted">
        The cluster now survives {visible(survives.sentence)}.{copies && ` The metadata is set to ${copies} copies.`}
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
