// What a user does on any page: buttons, links, menus and dialogs.
import type { Locator, Page } from "playwright-core";
import { settled } from "./browser";

const exact = true;
type Fields = Record<string, string | boolean>;

export function button(within: Page | Locator, name: string): Locator {
  return within.getByRole("button", { name, exact });
}

export function click(within: Page | Locator, name: string): Promise<void> {
  return button(within, name).click();
}

export function shows(within: Page | Locator, text: string | RegExp): Promise<void> {
  return within.getByText(text, { exact }).first().waitFor();
}

/** On a slow computer, a dialog closes before the page has the new data. */
function refreshed(page: Page): Promise<void> {
  return page.locator("html[data-refreshing]").waitFor({ state: "detached" });
}

export async function follow(within: Page | Locator, name: string): Promise<void> {
  const link = within.getByRole("link", { name, exact }).first();
  const target = await link.evaluate(({ pathname }: HTMLAnchorElement) => pathname);
  await link.click();
  await link.page().waitForURL(({ pathname }) => pathname === target);
  await settled(link.page());
}

/** Follows a link of the sidebar, then links of the pages. */
export async function navigate(page: Page, entry: string, ...links: string[]): Promise<void> {
  const sidebar = page.getByRole("navigation", { name: "Main" });
  const group = sidebar.locator("details", { has: page.locator("a").getByText(entry, { exact }) });
  await group.evaluate((element) => element.setAttribute("open", ""));
  await follow(sidebar, entry);
  for (const name of links) await follow(page.getByRole("main"), name);
}

function menuButton(page: Page, row: string | null): Locator {
  return button(page, row === null ? "More actions" : `Actions for ${row}`);
}

/** Chooses from a row's menu, or with null from the page's. */
export async function choose(page: Page, row: string | null, item: string): Promise<void> {
  await menuButton(page, row).click();
  await page.getByRole("menuitem", { name: item, exact }).click();
}

/** Empty if there is no such menu. */
export async function menuOf(page: Page, row: string | null): Promise<string[]> {
  await refreshed(page);
  await settled(page);
  if ((await menuButton(page, row).count()) === 0) return [];
  await menuButton(page, row).click();
  await page.getByRole("menuitem").first().waitFor();
  const items = await page.getByRole("menuitem").allTextContents();
  await page.getByRole("menu").press("Escape");
  await page.getByRole("menu").waitFor({ state: "hidden" });
  return items;
}

export async function buttonsOf(page: Page): Promise<string[]> {
  await settled(page);
  return page.locator("main button").evaluateAll((all) => all.map((one) => one.ariaLabel ?? one.textContent));
}

export async function fill(within: Locator, fields: Fields): Promise<void> {
  for (const [label, value] of Object.entries(fields)) {
    const field = within.getByLabel(label, { exact }).and(within.page().locator("input, select, textarea"));
    const type = await field.evaluate((element: HTMLInputElement) => element.type);
    if (typeof value === "boolean") await field.setChecked(value);
    else if (type === "file") await field.setInputFiles(value);
    else if (type === "select-one") await field.selectOption(value);
    else await field.fill(value);
  }
}

async function send(page: Page, fields: Fields): Promise<Locator> {
  const dialog = page.getByRole("dialog");
  await fill(dialog, fields);
  await dialog.locator("[type=submit]").click();
  return dialog;
}

/** Fills the open dialog and submits it. Waits until the form is gone or, with `outcome`, for that text. */
export async function submit(page: Page, fields: Fields = {}, outcome?: string | RegExp): Promise<void> {
  const dialog = await send(page, fields);
  if (outcome) await dialog.getByText(outcome).waitFor();
  else await dialog.locator("[type=submit]").waitFor({ state: "detached" });
  await refreshed(page);
}

/** The same for a dialog that must stay open with this error. */
export async function submitFails(page: Page, fields: Fields, error: string | RegExp): Promise<void> {
  const dialog = await send(page, fields);
  await dialog.getByRole("alert").getByText(error).first().waitFor();
  await refreshed(page);
}
