import { ChevronLeft, ChevronRight, SearchX } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useSearchParams } from "react-router";
import { Button } from "./Button";
import { SearchField } from "./Fields";
import { formatNumber, visible } from "./format";
import { Menu, type MenuItems } from "./Menu";
import { SortLink, type SortValue, shownValue, sorted, useOrder } from "./order";
import { Empty, type EmptyProps, type Loadable, LoadError, Skeleton } from "./States";

const PAGE_ROWS = 50;
const PRIORITY = { 1: "", 2: "@max-2xl:hidden", 3: "@max-5xl:hidden" };

export interface Column<T> {
  header: string;
  cell: (row: T) => ReactNode;
  /** In steps of the spacing scale (4 px). Columns without one share the rest. */
  width?: number;
  numeric?: boolean;
  /** 1 is always shown, 2 not on phones or in dialogs, 3 only in wide tables. Default: 1, 1, 2, 2, then 3. */
  priority?: keyof typeof PRIORITY;
}

interface TableProps<T> {
  label: string;
  /** Gives the loading and error states. */
  query?: Loadable<unknown>;
  /** Undefined while loading. */
  rows: readonly T[] | undefined;
  columns: (Column<T> | false)[];
  rowKey: (row: T) => string;
  /** For the filter, and the labels "Actions for NAME" and "Select NAME". Default: the key. */
  rowName?: (row: T) => string;
  actions?: (row: T) => MenuItems;
  empty: EmptyProps;
  /** Adds a filter by name and sorting, kept in the URL. For a page's main table. */
  filter?: boolean;
  /** Adds sorting, for a caller that orders the rows itself. */
  sortable?: boolean;
  selection?: { keys: ReadonlySet<string>; onChange: (keys: Set<string>) => void };
  /** For lists that the server pages. Without it the table pages its rows itself. */
  pager?: PagerProps;
}

interface PagerProps {
  text?: string;
  previous?: false | (() => void);
  next?: false | (() => void);
}

function Pager({ text, previous, next }: PagerProps): ReactNode {
  if (!previous && !next) return null;
  return (
    <div className="flex items-center gap-2">
      <span className="flex-1 text-muted tabular-nums">{text}</span>
      <Button icon={ChevronLeft} aria-label="Previous page" disabled={!previous} onClick={previous || undefined} />
      <Button icon={ChevronRight} aria-label="Next page" disabled={!next} onClick={next || undefined} />
    </div>
  );
}

function usePages<T>(rows: readonly T[], filter: string): { rows: readonly T[]; pager: PagerProps } {
  const [wanted, setWanted] = useState({ filter, page: 0 });
  const last = Math.max(0, Math.ceil(rows.length / PAGE_ROWS) - 1);
  const page = wanted.filter === filter ? Math.min(wanted.page, last) : 0;
  const start = page * PAGE_ROWS;
  const end = Math.min(start + PAGE_ROWS, rows.length);
  return {
    rows: rows.slice(start, end),
    pager: {
      text: `${formatNumber(start + 1)}–${formatNumber(end)} of ${formatNumber(rows.length)}`,
      previous: page > 0 && (() => setWanted({ filter, page: page - 1 })),
      next: page < last && (() => setWanted({ filter, page: page + 1 })),
    },
  };
}

export function Table<T>(props: TableProps<T>): ReactNode {
  const { label, query, rowKey, rowName = rowKey, actions, selection } = props;
  const [search, setSearch] = useSearchParams();
  const filter = (props.filter && search.get("filter")) || "";
  const matching = (props.rows ?? []).filter((row) => !filter || rowName(row).toLowerCase().includes(filter.toLowerCase()));
  const columns = props.columns
    .filter((column) => !!column)
    .map((column, at) => ({
      ...column,
      value: (row: T): SortValue => (at === 0 ? rowName(row) : shownValue(column.cell(row))),
      classes: `truncate px-3 first:pl-4 last:pr-4 ${column.numeric ? "text-right tabular-nums @2xl:not-last:pr-6" : "text-left"} ${PRIORITY[column.priority ?? (at < 2 ? 1 : at < 4 ? 2 : 3)]}`,
    }));
  const order = useOrder();
  const sortsItself = props.filter && !props.pager;
  const by = sortsItself && columns.find(({ header }) => header === order.header);
  const paged = usePages(by ? sorted(matching, by.value, order.sign) : matching, JSON.stringify([filter, order]));
  const rows = props.pager ? matching : paged.rows;

  const setFilter = (text: string): void => {
    const others = [...search].filter(([name]) => name !== "filter");
    setSearch(text ? [...others, ["filter", text]] : others, { replace: true });
  };
  const checkbox = (name: string, keys: string[]): ReactNode =>
    selection && (
      <td className="w-8 pl-4">
        <input
          type="checkbox"
          className="block size-4"
          aria-label={`Select ${visible(name)}`}
          checked={keys.length > 0 && keys.every((key) => selection.keys.has(key))}
          onChange={({ target }) => {
            const others = [...selection.keys].filter((key) => !keys.includes(key));
            selection.onChange(new Set(target.checked ? [...others, ...keys] : others));
          }}
        />
      </td>
    );

  return (
    <div className="@container space-y-3">
      {props.filter && <SearchField label="Filter by name" value={filter} onChange={(event) => setFilter(event.target.value)} />}
      {props.rows && query && <LoadError query={query} />}
      <div className="relative overflow-hidden rounded-lg border">
        <table aria-label={label} className="w-full table-fixed">
          <thead>
            <tr className="h-9 border-b bg-surface">
              {checkbox("all", rows.map(rowKey))}
              {columns.map(({ header, width, classes, value }) => (
                <th
                  key={header}
                  aria-sort={
                    (by || props.sortable) && header === order.header ? (order.sign > 0 ? "ascending" : "descending") : undefined
                  }
                  className={`caption ${classes}`}
                  style={{ width: width && `${width / 4}rem` }}
                >
                  {props.sortable || (sortsItself && rows.some((row) => value(row) !== undefined)) ? (
                    <SortLink header={header} />
                  ) : (
                    header
                  )}
                </th>
              ))}
              {actions && (
                <th className="w-11">
                  <span className="sr-only">Actions</span>
                </th>
              )}
            </tr>
          </thead>
          <tbody className="divide-y">
            {rows.map((row) => (
              <tr key={rowKey(row)} className="h-11 hover:bg-surface has-checked:bg-accent-soft">
                {checkbox(rowName(row), [rowKey(row)])}
                {columns.map(({ header, cell, classes }) => {
                  const value = cell(row);
                  const text = typeof value === "string" ? visible(value) : undefined;
                  return (
                    <td key={header} title={text} className={classes}>
                      {text ?? value}
                    </td>
                  );
                })}
                {actions && (
                  <td className="*:flex">
                    <Menu label={`Actions for ${visible(rowName(row))}`} items={actions(row)} />
                  </td>
                )}
              </tr>
            ))}
          </tbody>
        </table>
        {!props.rows && (query?.error ? <LoadError query={query} /> : <LoadingRows />)}
        {props.rows?.length === 0 && <Empty {...props.empty} />}
        {!!props.rows?.length && rows.length === 0 && <Empty icon={SearchX} tone="neutral" title="No name matches the filter" />}
      </div>
      <Pager {...(props.pager ?? paged.pager)} />
    </div>
  );
}

function LoadingRows(): ReactNode {
  return (
    <div className="divide-y">
      {["w-40", "w-28", "w-48", "w-32", "w-36"].map((width) => (
        <div key={width} className="flex h-11 items-center justify-between px-4">
          <Skeleton className={`h-3 ${width}`} />
          <Skeleton />
        </div>
      ))}
    </div>
  );
}
