import type { ReactNode } from "react";
import { useApi } from "../api";
import type { FullStatus, NewKeyShards } from "../api/admin.generated";
import { Button, FormDialog, useDialog, visible } from "../ui";
import { change } from "./requests";

const KEY_SHARDS_MAX = 256;

/** The settings that the cluster has outgrown. */
export function Advice({ status, canChange }: { status: FullStatus; canChange: boolean }): ReactNode {
  const show = useDialog();
  // A process of release 0.3 sends none.
  return (status.advice ?? []).map(({ kind, sentence }) => (
    <section key={kind} aria-label="Advice" className="flex flex-wrap items-center justify-between gap-x-6 gap-y-2">
      <p className="wrap-anywhere min-w-0 text-muted">Advice: {visible(sentence)}</p>
      {canChange && kind === "few_shards" && (
        <Button onClick={() => show(<AddShards count={Math.min(status.nodes.length, KEY_SHARDS_MAX)} />)}>Add shards</Button>
      )}
    </section>
  ));
}

function AddShards({ count }: { count: number }): ReactNode {
  const api = useApi();
  return (
    <FormDialog
      title={`Raise the number of key shards to ${count}`}
      submit="Add"
      done="The shards are being added"
      onSubmit={() => change(api, "shards/count", { key_shards: count } satisfies NewKeyShards).then(() => undefined)}
    >
      <p>New buckets then spread over more nodes. Existing buckets stay where they are, and shards cannot be removed.</p>
    </FormDialog>
  );
}
