import type { UseQueryResult } from "@tanstack/react-query";
import type { ReactNode } from "react";
import { useData } from "../api";
import { Advice } from "../cluster/Health";
import { poll } from "../cluster/requests";
import { visible } from "../ui";

export function usePolled<T>(route: string): UseQueryResult<T> {
  return useData(["transfers", route], (api) => poll<T>(api, route), { refetchInterval: 3000 });
}

type Sentences = (string | false | null)[];

/** A cell with sentences below its name. Unlike other cells it wraps, so that a reason can be read in full. */
export function Summary({ name, notes = [], errors = [] }: { name: string; notes?: Sentences; errors?: Sentences }): ReactNode {
  const lines = (sentences: Sentences, color: string): ReactNode =>
    sentences.map(
      (text) =>
        text && (
          <p key={text} className={color}>
            <Advice>{text}</Advice>
          </p>
        ),
    );
  return (
    <div className="wrap-anywhere space-y-1 whitespace-normal py-3">
      <p className="font-medium">{visible(name)}</p>
      {lines(notes, "text-muted")}
      {lines(errors, "text-bad")}
    </div>
  );
}
