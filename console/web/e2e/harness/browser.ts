import { join } from "node:path";
import { type Browser, type BrowserContextOptions, chromium, type Page } from "playwright-core";
import { afterAll, beforeEach, expect } from "vitest";
import { FLAGS } from "./chromium.mjs";
import type { Cluster, Login } from "./cluster";
import { newFolder, settings } from "./settings";

const WAIT_MS_MAX = 60_000;
const EVIDENCE_MS_MAX = 10_000;

interface Log {
  errors: string[];
  allowed: RegExp[];
}

let browser: Promise<Browser> | undefined;
const logs = new Map<Page, Log>();

/** A page without cookies. One that a test opens is closed when that test ends. */
export async function newPage(site: Cluster | string, options: BrowserContextOptions = {}): Promise<Page> {
  browser ??= chromium.launch({ executablePath: settings.chromium, args: FLAGS, downloadsPath: newFolder("downloads") });
  const context = await (await browser).newContext({
    baseURL: typeof site === "string" ? site : site.url,
    viewport: { width: 1440, height: 900 },
    ignoreHTTPSErrors: true,
    reducedMotion: "reduce",
    locale: "en-US",
    timezoneId: "UTC",
    ...options,
  });
  context.setDefaultTimeout(WAIT_MS_MAX);
  context.on("page", watch);
  const { dist } = settings;
  if (dist) {
    await context.route(/^\w+:\/\/[^/]+\/assets\/(?!manual\/)/, (route) =>
      route.fulfill({ path: join(dist, new URL(route.request().url()).pathname) }),
    );
  }
  return context.newPage();
}

function watch(page: Page): void {
  const log: Log = { errors: [], allowed: [] };
  logs.set(page, log);
  page.on("pageerror", (error) => log.errors.push(`uncaught: ${error.stack ?? error}`));
  page.on("console", (message) => {
    if (message.type() === "error") log.errors.push(`${message.text()} (${message.location().url})`);
  });
}

/** Declares errors that the test provokes, such as /status of 403/. */
export function allowErrors(page: Page, ...patterns: RegExp[]): void {
  logs.get(page)?.allowed.push(...patterns);
}

/** Empties the page's log, and returns its unexpected errors. */
export function takeErrors(page: Page): string[] {
  const log = logs.get(page);
  return log?.errors.splice(0).filter((error) => !log.allowed.some((pattern) => pattern.test(error))) ?? [];
}

/** Submits the login form that the page shows. */
export async function logIn(page: Page, user: Login): Promise<void> {
  const name = page.getByLabel("User name", { exact: true });
  await name.fill(user.name);
  await page.getByLabel("Password", { exact: true }).fill(user.password);
  await page.getByRole("button", { name: "Log in", exact: true }).click();
  await name.waitFor({ state: "detached" });
  await settled(page);
}

/** A logged-in page, by default the administrator's. `host` is a name such as "halo.test". */
export async function openConsole(cluster: Cluster, options: { user?: Login; path?: string; host?: string } = {}): Promise<Page> {
  const url = new URL(cluster.url);
  url.hostname = options.host ?? url.hostname;
  const page = await newPage(url.origin);
  await page.goto(options.path ?? "/");
  await logIn(page, options.user ?? cluster.administrator);
  return page;
}

export async function visit(page: Page, path: string): Promise<void> {
  await page.goto(path);
  await settled(page);
}

/** Waits until the page has a title and nothing loads or fades, for several frames: one response may start another request. */
export async function settled(page: Page): Promise<void> {
  const isQuiet = async (): Promise<boolean> => {
    for (let frame = 0; frame < 3; frame++) {
      await new Promise(requestAnimationFrame);
      const fading = document.getAnimations().some((animation) => animation instanceof CSSTransition);
      if (fading || !document.querySelector("h1") || document.querySelector('[aria-busy="true"]')) return false;
    }
    return document.fonts.status === "loaded";
  };
  const deadline = Date.now() + WAIT_MS_MAX;
  while (!(await page.evaluate(isQuiet))) {
    if (Date.now() > deadline) throw new Error(`${page.url()} is still loading, or has no h1`);
    await page.locator('[aria-busy="true"]').first().waitFor({ state: "detached" });
  }
}

/** The file that an action downloads. */
export async function downloaded(page: Page, action: () => Promise<unknown>): Promise<{ name: string; path: string }> {
  const [download] = await Promise.all([page.waitForEvent("download"), action()]);
  return { name: download.suggestedFilename(), path: await download.path() };
}

async function saveEvidence(page: Page, name: string): Promise<void> {
  const path = join(settings.failures, `${name.replace(/\W+/g, "-").slice(-100)}.png`);
  await page.screenshot({ path, timeout: EVIDENCE_MS_MAX });
  const outline = await page.locator("body").ariaSnapshot({ timeout: EVIDENCE_MS_MAX });
  console.error([page.url(), `screenshot: ${path}`, ...takeErrors(page).slice(-10), outline.slice(-3000)].join("\n"));
}

beforeEach(({ task, onTestFinished }) => {
  const earlier = new Set(logs.keys());
  onTestFinished(async () => {
    const pages = [...logs.keys()];
    if (task.result?.state === "fail") {
      await Promise.allSettled(pages.map((page, index) => saveEvidence(page, `${task.name}-${index}`)));
    }
    // Failed requests count only in checkPage; exceptions and CSP violations always do.
    const errors = pages.flatMap(takeErrors).filter((error) => !error.startsWith("Failed to load resource"));
    for (const page of pages.filter((page) => !earlier.has(page))) {
      logs.delete(page);
      await page.close();
      if (page.context().pages().length === 0) await page.context().close();
    }
    expect(errors, "errors in the browser's log").toEqual([]);
  });
});

afterAll(async () => {
  await (await browser)?.close();
});
