import { File, Folder, FolderOpen, SearchX } from "lucide-react";
import { type ReactNode, useEffect, useState } from "react";
import { useNavigate, useSearchParams } from "react-router";
import { useCan, useData, withQuery } from "../../api";
import {
  Badge,
  Button,
  Bytes,
  Checkbox,
  type Column,
  type EmptyProps,
  FormDialog,
  type MenuItem,
  type MenuItems,
  Name,
  None,
  SearchField,
  Table,
  TextField,
  Time,
  useDialog,
  type Values,
} from "../../ui";
import { useOrder } from "../../ui/order";
import { BucketPage } from "../BucketPage";
import { downloadObject, downloadZip, folderUrl, objectUrl, type ShownBucket, useBucket, useVersioning } from "../bucket";
import { CopyObjects, DeleteObjects, RestoreDeleted } from "../jobs/dialogs";
import { ShareObject } from "../links";
import { type Entry, listFolder } from "../listing";
import { asFolder, folderOf } from "../names";
import { headObject, s3 } from "../s3";
import { DropZone, UploadButton } from "../upload";
import { usePager } from "./paging";
import { useScan } from "./scan";

/** What the URL says. `jump` is the start of the names to list, below the folder `prefix`; `find` is any part. */
type View = { prefix: string; jump: string; find: string; after: string; deleted: boolean };
type Props = { bucket: ShownBucket; view: View };

function useView(): View {
  const [search] = useSearchParams();
  const given = search.get("prefix") ?? "";
  const prefix = folderOf(given);
  const jump = given.slice(prefix.length) + (search.get("jump") ?? "");
  return { prefix, jump, find: search.get("find") ?? "", after: search.get("after") ?? "", deleted: search.has("deleted") };
}

function CreateFolder({ bucket, prefix }: { bucket: ShownBucket; prefix: string }): ReactNode {
  const navigate = useNavigate();
  const create = async (values: Values): Promise<void> => {
    const name = asFolder(values.text("name").trim());
    if (!name || /(^|\/)\.{0,2}\//.test(name)) throw new Error("A folder’s name cannot be empty, “.” or “..”.");
    const key = prefix + name;
    if (!(await headObject(bucket, key))) await s3(bucket, { method: "PUT", key, headers: { "if-none-match": "*" } });
    await navigate(folderUrl(bucket, key));
  };
  return (
    <FormDialog title="Create folder" submit="Create folder" onSubmit={create}>
      <TextField label="Name" name="name" required />
    </FormDialog>
  );
}

function Filters({ bucket, view }: Props): ReactNode {
  const navigate = useNavigate();
  const versioning = useVersioning(bucket);
  // The URL changes a moment after the input, which would lose keystrokes.
  const [shown, setShown] = useState({ jump: view.jump, deleted: view.deleted });
  useEffect(() => setShown({ jump: view.jump, deleted: view.deleted }), [view.jump, view.deleted]);
  const change = (next: typeof shown): void => {
    setShown(next);
    void navigate(withQuery(folderUrl(bucket, view.prefix, next.deleted), { jump: next.jump || undefined }), { replace: true });
  };
  return (
    <>
      <div className="min-w-0 max-sm:flex-1">
        <SearchField
          label="Jump to prefix"
          value={shown.jump}
          onChange={(event) => change({ ...shown, jump: event.target.value })}
        />
      </div>
      <form
        className="min-w-0 max-sm:flex-1"
        action={(values) =>
          navigate(withQuery(folderUrl(bucket, view.prefix), { find: String(values.get("find")) || undefined }))
        }
      >
        <SearchField key={view.find} label="Search with subfolders" name="find" defaultValue={view.find} enterKeyHint="search" />
      </form>
      {versioning && (
        <Checkbox
          label="Show deleted"
          checked={shown.deleted}
          onChange={(event) => change({ ...shown, deleted: event.target.checked })}
        />
      )}
    </>
  );
}

function shownName({ key }: Entry, { prefix }: View): string {
  return key.slice(prefix.length) || key;
}

function columns({ bucket, view }: Props): Column<Entry>[] {
  const name = (entry: Entry): ReactNode => (
    <Name
      icon={entry.folder ? Folder : File}
      to={entry.folder ? folderUrl(bucket, entry.key, view.deleted) : objectUrl(bucket, entry.key)}
    >
      {shownName(entry, view)}
    </Name>
  );
  const size = (entry: Entry): ReactNode => {
    if (entry.deleted) return <Badge tone="warn">Deleted</Badge>;
    return entry.folder ? <None /> : <Bytes value={entry.size} />;
  };
  return [
    { header: "Name", cell: name },
    { header: "Size", numeric: true, width: 28, cell: size },
    { header: "Modified", width: 44, cell: ({ modified }) => <Time value={modified || null} /> },
  ];
}

function emptyState({ prefix, jump, find, after }: View, canWrite: boolean): EmptyProps {
  if (find) return { icon: SearchX, tone: "neutral", title: "No such name was found" };
  if (after) return { icon: FolderOpen, tone: "neutral", title: "No more files" };
  if (jump)
    return { icon: SearchX, tone: "neutral", title: "No name starts with this prefix", text: "Upper and lower case differ." };
  const text = canWrite && "Drop files or folders here, or connect a backup tool.";
  return { icon: FolderOpen, title: `This ${prefix ? "folder" : "bucket"} is empty`, text };
}

/** A selection belongs to one page of one folder, so that nothing out of sight can be deleted. */
function useSelection(page: string): { keys: Set<string>; onChange: (keys: Set<string>) => void } {
  const [selection, setSelection] = useState({ page, keys: new Set<string>() });
  if (selection.page !== page) setSelection({ page, keys: new Set() });
  return { keys: selection.keys, onChange: (keys) => setSelection({ page, keys }) };
}

function Contents({ bucket, view }: Props): ReactNode {
  const { prefix, jump, find, after, deleted } = view;
  const show = useDialog();
  const canWrite = useCan()("s3:write_object");
  const order = useOrder();
  const isScan = !deleted && !!(find || order.header);
  const scan = useScan(bucket, isScan && { prefix: prefix + jump, find, order });
  const page = useData(
    ["storage", bucket.name, "folder", view],
    (api) => listFolder({ ...bucket, api }, { prefix: prefix + jump, after, deleted }),
    { gcTime: 10_000, enabled: !isScan },
  );
  const listing = isScan ? scan : page;
  const pager = usePager(page.data?.next?.key);
  const selection = useSelection(JSON.stringify([bucket.url, view, order]));
  // An empty object named like its folder only marks that folder.
  const rows = listing.data?.entries.filter(({ folder, key, size }) => folder || size > 0 || !key.endsWith("/"));
  const selected = rows?.filter(({ key }) => selection.keys.has(key)) ?? [];

  const changes = (entries: Entry[]): MenuItem[] => {
    const targets = entries.filter((entry) => !entry.deleted);
    const restorable = entries.filter((entry) => entry.deleted || (deleted && entry.folder));
    const shared = { bucket, targets, onDone: () => selection.onChange(new Set()) };
    const items: MenuItems = [
      restorable.length > 0 && { label: "Restore", onSelect: () => show(<RestoreDeleted {...shared} targets={restorable} />) },
      targets.length > 0 && { label: "Copy", onSelect: () => show(<CopyObjects {...shared} prefix={folderOf(prefix + jump)} />) },
      targets.length > 0 && {
        label: targets.length > 1 ? "Move" : "Rename or move",
        onSelect: () => show(<CopyObjects move {...shared} prefix={folderOf(prefix + jump)} />),
      },
      targets.length > 0
        ? { label: "Delete", danger: true, onSelect: () => show(<DeleteObjects {...shared} targets={entries} />) }
        : {
            label: "Delete all versions",
            danger: true,
            onSelect: () => show(<DeleteObjects {...shared} targets={entries} forever />),
          },
    ];
    return canWrite ? items.filter((item) => !!item) : [];
  };
  const reads = ({ key, folder }: Entry): MenuItems =>
    folder
      ? [{ label: "Download as zip", onSelect: () => downloadZip(bucket, key) }]
      : [
          { label: "Download", onSelect: () => downloadObject(bucket, key) },
          canWrite && { label: "Share", onSelect: () => show(<ShareObject bucket={bucket} objectKey={key} />) },
        ];

  const table = (
    <Table
      label="Objects"
      query={listing}
      rows={rows}
      columns={columns({ bucket, view })}
      rowKey={({ key }) => key}
      rowName={(entry) => shownName(entry, view)}
      sortable={!deleted}
      selection={canWrite && !isScan ? selection : undefined}
      actions={(entry) => [...(entry.deleted ? [] : reads(entry)), ...changes([entry])]}
      empty={emptyState(view, canWrite)}
      pager={isScan ? undefined : pager}
    />
  );
  return (
    <div className="space-y-3">
      <div className="flex min-h-9 flex-wrap items-center gap-x-4 gap-y-2">
        <div className={selected.length > 0 ? "hidden md:contents [&>form]:hidden" : "contents"}>
          <Filters {...{ bucket, view }} />
        </div>
        {selected.length > 0 && (
          <div className="ml-auto flex flex-wrap items-center gap-2">
            <span className="whitespace-nowrap text-muted">{selected.length} selected</span>
            {changes(selected).map(({ label, onSelect }) => (
              <Button key={label} onClick={onSelect}>
                {label}
              </Button>
            ))}
          </div>
        )}
      </div>
      {scan.status}
      {canWrite ? (
        <DropZone bucket={bucket.name} prefix={prefix}>
          {table}
        </DropZone>
      ) : (
        table
      )}
    </div>
  );
}

export function FolderPage(): ReactNode {
  const bucket = useBucket();
  const view = useView();
  const { prefix, deleted } = view;
  const show = useDialog();
  const canWrite = useCan()("s3:write_object");
  const isVersioned = !!useVersioning(bucket);
  const whole = { bucket, targets: [{ key: prefix, folder: true }] };
  const menu: MenuItems = [
    canWrite && { label: "Create folder", onSelect: () => show(<CreateFolder {...{ bucket, prefix }} />) },
    { label: "Download as zip", onSelect: () => downloadZip(bucket, prefix) },
    canWrite && { label: "Copy everything", onSelect: () => show(<CopyObjects {...whole} prefix={prefix} />) },
    canWrite && isVersioned && { label: "Restore deleted files", onSelect: () => show(<RestoreDeleted {...whole} />) },
    canWrite && {
      label: prefix ? "Delete folder" : "Empty bucket",
      danger: true,
      onSelect: () => show(<DeleteObjects {...whole} />),
    },
  ];
  return (
    <BucketPage {...{ prefix, deleted, menu }} button={canWrite && <UploadButton bucket={bucket.name} prefix={prefix} />}>
      <Contents {...{ bucket, view }} />
    </BucketPage>
  );
}
