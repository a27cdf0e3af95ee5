import { Database, FolderKanban } from "lucide-react";
import { type KeyboardEvent, type ReactNode, useEffect, useState } from "react";
import { Link, useNavigate } from "react-router";
import { type Project, projectUrl, scopedApi, useData, useSession } from "../api";
import { loadBuckets } from "../storage/bucket";
import { isS3Name } from "../storage/names";
import { Dialog, Name, TextField, useDialog } from "../ui";
import type { Entry } from "./navigation";

const SHOWN_MAX = 8;

type Props = { project?: Project; entries: Entry[] };

function Choices({ project, entries }: Props): ReactNode {
  const { projects } = useSession();
  const [text, setText] = useState("");
  const [at, setAt] = useState(0);
  const navigate = useNavigate();
  const show = useDialog();
  const list = entries.find(({ page }) => page.path === "buckets");
  const { data: buckets = [] } = useData(["storage", "buckets"], loadBuckets, {
    api: scopedApi(project?.scope ?? ""),
    enabled: !!list,
  });
  const position = ({ label }: { label: string }): number => label.toLowerCase().indexOf(text.trim().toLowerCase());
  const found = [
    ...entries,
    ...buckets
      .filter(({ name }) => isS3Name(name))
      .map(({ name }) => ({ label: name, group: "Bucket", icon: Database, to: `${list?.to}/${name}` })),
    ...projects.map((one) => ({ label: one.name, group: "Project", icon: FolderKanban, to: projectUrl(one) })),
  ]
    .filter((choice) => position(choice) >= 0)
    .sort((a, b) => position(a) - position(b))
    .slice(0, SHOWN_MAX);
  const chosen = found.at(at % found.length);
  const onKeyDown = (event: KeyboardEvent): void => {
    const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
    if (step === undefined || !chosen) return;
    event.preventDefault();
    setAt(at + step);
    if (step !== 0) return;
    show(null);
    void navigate(chosen.to);
  };
  return (
    <Dialog title="Go to">
      <TextField
        label="Page, bucket or project"
        value={text}
        onKeyDown={onKeyDown}
        onChange={({ target }) => {
          setText(target.value);
          setAt(0);
        }}
      />
      <div>
        {found.map(({ to, label, group, icon }) => (
          <Link
            key={to}
            to={to}
            onClick={() => show(null)}
            className={`flex h-9 items-center justify-between gap-4 rounded-md px-3 hover:bg-hover ${to === chosen?.to ? "bg-accent-soft" : ""}`}
          >
            <Name icon={icon}>{label}</Name> <span className="caption">{group}</span>
          </Link>
        ))}
        <p role="status" className={chosen ? "sr-only" : "text-muted"}>
          {chosen ? `Enter opens ${chosen.label}` : "Nothing has this name."}
        </p>
      </div>
    </Dialog>
  );
}

export function JumpBox(props: Props): ReactNode {
  const show = useDialog();
  const open = (): void => show(<Choices {...props} />);
  useEffect(() => {
    const onKey = (event: globalThis.KeyboardEvent): void => {
      // It would replace a form, or stop a copy.
      if (event.key !== "k" || !(event.ctrlKey || event.metaKey) || document.querySelector('[role="dialog"]')) return;
      event.preventDefault();
      open();
    };
    addEventListener("keydown", onKey);
    return () => removeEventListener("keydown", onKey);
  });
  return (
    <button type="button" onClick={open} className="ml-auto h-8 shrink-0 rounded-md border px-3 text-muted hover:bg-hover">
      Go to <kbd className="ml-2 font-sans text-xs max-lg:hidden">Ctrl K</kbd>
    </button>
  );
}
