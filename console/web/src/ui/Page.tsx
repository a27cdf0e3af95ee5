import { Ellipsis, type LucideIcon } from "lucide-react";
import { createContext, type ReactNode, use, useEffect, useRef } from "react";
import { Link, NavLink, useNavigationType } from "react-router";
import { Button } from "./Button";
import { visible } from "./format";
import { Menu, type MenuItems } from "./Menu";
import { Skeleton } from "./States";
import { Name } from "./Values";

export interface Crumb {
  label: string;
  to?: string;
}

/** What the frame adds to a page. `navigation` is the button of small screens. */
type Place = { crumbs: Crumb[]; icon?: LucideIcon; navigation?: ReactNode; jump?: ReactNode; notice?: ReactNode };
export const PlaceContext = createContext<Place>({ crumbs: [] });

interface PageProps {
  /** Undefined while it loads. */
  title: string | undefined;
  description?: ReactNode;
  /** Replaces the sidebar entry's icon. */
  icon?: LucideIcon;
  badge?: ReactNode;
  /** Steps between the sidebar entry and the title. */
  crumbs?: Crumb[];
  /** At most one of them is primary, and it comes last. */
  buttons?: ReactNode;
  /** The menu "More actions". */
  menu?: MenuItems;
  tabs?: ({ label: string; to: string } | false)[];
  children?: ReactNode;
}

function revealCurrentTab(tabs: HTMLElement | null): void {
  tabs?.scrollTo((tabs.querySelector<HTMLElement>("[aria-current]")?.offsetLeft ?? 0) - tabs.clientWidth / 3, 0);
}

export function Page({ title, description, icon, badge, crumbs = [], buttons, menu = [], tabs, children }: PageProps): ReactNode {
  const place = use(PlaceContext);
  const Icon = icon ?? place.icon;
  useEffect(() => {
    document.title = title ? `${visible(title)} · Halo` : "Halo";
  }, [title]);
  const heading = useRef<HTMLHeadingElement>(null);
  const isEntered = useNavigationType() === "PUSH";
  useEffect(() => {
    // The link or dialog that had the focus has gone with the last page.
    if (isEntered && document.activeElement === document.body) heading.current?.focus({ preventScroll: true });
  }, [isEntered]);
  return (
    <>
      <header className="flex h-14 items-center gap-2 border-b px-4 lg:px-10">
        {place.navigation}
        <nav aria-label="Breadcrumb" className="flex min-w-0 items-center gap-2 overflow-hidden text-muted">
          {[...place.crumbs, ...crumbs].map(({ label, to }) => (
            <span
              key={to ?? label}
              className="flex min-w-0 items-center gap-2 after:text-edge after:content-['/'] max-sm:not-nth-last-2:hidden"
            >
              {to ? (
                <Link to={to} className="min-w-6 py-1 -outline-offset-2 hover:text-ink">
                  <Name>{label}</Name>
                </Link>
              ) : (
                <Name>{label}</Name>
              )}
            </span>
          ))}
          <span aria-current="page" className="min-w-0 max-w-80 text-ink">
            <Name>{title ?? ""}</Name>
          </span>
        </nav>
        {place.jump}
      </header>
      <main id="content" tabIndex={-1} className="flex max-w-400 flex-col gap-6 px-4 pt-6 pb-12 outline-none lg:px-10 lg:pt-10">
        {place.notice}
        <div className="flex flex-wrap items-center gap-x-4 gap-y-2">
          <div className="flex h-9 min-w-0 grow items-center gap-3 sm:basis-0">
            {Icon && <Icon className="size-6 text-accent" />}
            <h1 ref={heading} tabIndex={-1} className="outline-none min-w-0 font-medium text-lg tracking-tight sm:text-xl">
              {title === undefined ? <Skeleton className="h-5 w-48" /> : <Name>{title}</Name>}
            </h1>
            {badge}
          </div>
          <div className="flex flex-wrap gap-2 empty:hidden max-sm:[&_:not([aria-label])>svg]:hidden">
            <Menu items={menu} trigger={<Button icon={Ellipsis} aria-label="More actions" />} />
            {buttons}
          </div>
          {description && description !== title && <p className="wrap-anywhere w-full text-muted">{description}</p>}
        </div>
        {tabs && (
          <nav
            ref={revealCurrentTab}
            aria-label="Sections"
            className="relative flex overflow-x-auto gap-x-4 sm:gap-x-6 shadow-[inset_0_-1px_var(--color-line)]"
          >
            {tabs
              .filter((tab) => !!tab)
              .map(({ label, to }) => (
                <NavLink
                  end
                  key={to}
                  to={to}
                  className="whitespace-nowrap border-transparent border-b-2 py-2 font-medium text-muted -outline-offset-2 hover:text-ink aria-[current]:border-accent aria-[current]:text-ink"
                >
                  {label}
                </NavLink>
              ))}
          </nav>
        )}
        {children}
      </main>
    </>
  );
}
