import { readdirSync } from "node:fs";
import { basename, join } from "node:path";
import type { Cookie, Page } from "playwright-core";
import { beforeAll, describe, expect, test } from "vitest";
import {
  type Cluster,
  canRunVms,
  full,
  newPage,
  openConsole,
  type Stop,
  settled,
  startCluster,
  type Tour,
  visit,
} from "../harness";
import { takeErrors } from "../harness/browser";
import { accessibilityFlaws, sidewaysScrolling } from "../harness/check";
import { settings } from "../harness/settings";

const HEIGHTS = { 1440: 900, 390: 844 };
const VARIANTS = [
  { theme: "light", width: 1440 },
  { theme: "dark", width: 1440 },
  { theme: "dark", width: 390 },
  { theme: "light", width: 390 },
] as const;

type View = (typeof VARIANTS)[number] & { name: string };

const thorough = full || settings.screenshots !== null || settings.variant !== null;
const folder = join(import.meta.dirname, "../tour");
const areas =
  settings.area.length > 0
    ? settings.area
    : readdirSync(folder)
        .filter((file) => file.endsWith(".ts"))
        .map((file) => basename(file, ".ts"));
const tours: Tour[] = await Promise.all(areas.map(async (area) => (await import(join(folder, `${area}.ts`))).tour));
const stops = tours.flatMap((tour, index) =>
  tour.stops.map((stop) => ({ ...stop, ownCluster: tour.ownCluster, name: `${areas[index]}-${stop.name}` })),
);

let cluster: Cluster;
let loggedIn: Page;
const own = new Map<unknown, { site: Cluster; cookies: Cookie[] }>();
const visited = new Set<string>();
const linked = new Set<string>();

beforeAll(async () => {
  const vms = canRunVms && tours.some((tour) => tour.vms);
  cluster = await startCluster("--nodes", "4", "--devices", "3", ...(vms ? ["--compute"] : []));
  loggedIn = await openConsole(cluster);
  loggedIn.on("dialog", (dialog) => dialog.accept());
});

function viewsOf(stop: Stop, state: string): View[] {
  return VARIANTS.filter((_, index) => thorough || index % 2 === 0)
    .filter(({ width }) => width === (stop.width ?? width))
    .map((variant) => ({ ...variant, name: `${stop.name}-${state}-${variant.theme}-${variant.width}` }))
    .filter(({ name }) => new RegExp(settings.variant ?? "").test(name));
}

async function enter({ ownCluster, loggedOut }: Stop & Pick<Tour, "ownCluster">): Promise<[Cluster, Page]> {
  if (ownCluster && !own.has(ownCluster)) {
    const site = await ownCluster();
    const context = (await openConsole(site)).context();
    await expect.poll(() => context.cookies()).toHaveLength(2);
    own.set(ownCluster, { site, cookies: await context.cookies() });
  }
  const { site = cluster, cookies = [] } = own.get(ownCluster) ?? {};
  if (!ownCluster && !loggedOut) return [site, loggedIn];
  return [site, await newPage(site, { storageState: { cookies: loggedOut ? [] : cookies, origins: [] } })];
}

async function arrive(stop: Stop): Promise<Page> {
  const [cluster, page] = await enter(stop);
  const path = typeof stop.path === "string" ? stop.path : await stop.path(cluster);
  const width = stop.width ?? 1440;
  await page.setViewportSize({ width, height: HEIGHTS[width] });
  await visit(page, path.replace(":project", cluster.project));
  visited.add(new URL(page.url()).pathname);
  const links = page.locator('nav[aria-label="Main"] a');
  for (const link of await links.evaluateAll((all: HTMLAnchorElement[]) => all.map((a) => a.pathname))) linked.add(link);
  await stop.open?.(page, cluster);
  return page;
}

async function inspect(page: Page, view: View, withAxe: boolean): Promise<string[]> {
  await page.emulateMedia({ colorScheme: view.theme });
  await page.setViewportSize({ width: view.width, height: HEIGHTS[view.width] });
  await settled(page);
  if (settings.screenshots) {
    // The window grows with the page, so that the sidebar reaches the picture's end.
    const height = await page.evaluate(() =>
      document.querySelector('[role="dialog"]') ? innerHeight : document.documentElement.scrollHeight,
    );
    await page.setViewportSize({ width: view.width, height });
    // Hiding the caret takes an inline style, which the CSP forbids.
    await page.screenshot({ path: join(settings.screenshots, `${view.name}.png`), caret: "initial" });
  }
  return [...(withAxe ? await accessibilityFlaws(page) : []), ...(await sidewaysScrolling(page)), ...takeErrors(page)];
}

function visitAll(state: string, selected: Stop[]): void {
  for (const [number, stop] of selected.entries()) {
    const views = viewsOf(stop, state);
    if (views.length === 0) continue;
    test.runIf(canRunVms || !stop.vms)(`${stop.name}, ${state}`, async () => {
      await prepare(state);
      const page = await arrive(stop);
      for (const [index, view] of views.entries()) {
        // axe takes most of the time, so without --full it sees one view of each page, in turns.
        expect.soft(await inspect(page, view, full || index === number % views.length), view.name).toEqual([]);
      }
    });
  }
}

let filled: Promise<unknown> | undefined;
let diskFailed: Promise<unknown> | undefined;

async function prepare(state: string): Promise<void> {
  if (state === "empty") return;
  filled ??= Promise.all(tours.map((tour) => tour.fill?.(cluster)));
  await filled;
  if (state === "failed-disk") diskFailed ??= cluster.admin("device", "fail", "3");
  await diskFailed;
}

describe("every page is accessible, fits its window and logs no error", () => {
  visitAll(
    "empty",
    stops.filter((stop) => thorough && stop.empty),
  );
  visitAll("filled", stops);
  visitAll(
    "failed-disk",
    stops.filter((stop) => stop.failedDisk),
  );
});

test.runIf(settings.area.length === 0 && !settings.variant)("the tour visits every link of the sidebar", () => {
  expect(linked.size, "links in the sidebar").toBeGreaterThan(0);
  expect([...linked].filter((path) => !visited.has(path))).toEqual([]);
});

test.runIf(settings.area.length === 0 && !settings.variant)(
  "`halo admin status` also shows the working disk as failed",
  async () => {
    await prepare("failed-disk");
    expect(await cluster.halo("admin", "status").catch(String)).toMatch(/^\W*3\W+2\W+failed\b/m);
  },
);
