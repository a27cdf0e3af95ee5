// A table's order is in the URL: `sort=Size`, or `sort=-Size` for descending.
import { ArrowDown, ArrowUp } from "lucide-react";
import { isValidElement, type ReactNode } from "react";
import { Link, useSearchParams } from "react-router";

export type SortValue = string | number | undefined;
export type Order = { header: string; sign: 1 | -1 };

const COLLATOR = new Intl.Collator("en", { numeric: true });

export function useOrder(): Order {
  const text = useSearchParams()[0].get("sort") ?? "";
  return { header: text.replace(/^-/, ""), sign: text.startsWith("-") ? -1 : 1 };
}

/** What a cell shows: its text, or the value of a `Bytes`, `Time` or `Amount`. */
export function shownValue(cell: unknown): SortValue {
  if (isValidElement<{ value?: unknown; children?: unknown }>(cell)) return shownValue(cell.props.value ?? cell.props.children);
  return typeof cell === "string" || typeof cell === "number" ? cell : undefined;
}

/** Rows without a value come last. */
export function sorted<T>(rows: readonly T[], value: (row: T) => SortValue, sign: number): T[] {
  const compare = (a: SortValue, b: SortValue): number => {
    if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
    return sign * (typeof a === "number" && typeof b === "number" ? a - b : COLLATOR.compare(String(a), String(b)));
  };
  const pairs = rows.map((row) => ({ row, value: value(row) }));
  return pairs.sort((a, b) => compare(a.value, b.value)).map(({ row }) => row);
}

/** Changes from ascending to descending, and then to the list's own order. */
export function SortLink({ header }: { header: string }): ReactNode {
  const search = new URLSearchParams([...useSearchParams()[0]].filter(([name]) => name !== "sort" && name !== "after"));
  const order = useOrder();
  const sign = order.header === header ? order.sign : 0;
  if (sign >= 0) search.set("sort", sign ? `-${header}` : header);
  const Arrow = sign > 0 ? ArrowUp : ArrowDown;
  return (
    <Link
      replace
      to={`?${search}`}
      aria-label={`Sort by ${header}`}
      className="inline-flex min-w-6 items-center gap-1 py-1 -outline-offset-2 hover:text-ink"
    >
      {header}
      {sign !== 0 && <Arrow className="size-3" />}
    </Link>
  );
}
