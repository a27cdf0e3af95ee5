import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { render } from "./markdown";
import { helpUrl, TOPICS } from "./topics";

test("each help link leads to a page and heading of the manual", () => {
  for (const [page, id] of TOPICS.map(([, topic]) => topic.split("#"))) {
    const { html } = render(readFileSync(`${import.meta.dirname}/../../../../docs/${page}.md`, "utf8"));
    expect(html).toContain(id ? `id="${id}"` : "<p>");
    expect(html).not.toMatch(/href="[^:"]*\.md/);
  }
  expect(helpUrl("/projects/cluster/buckets/lifecycle")).toBe("/manual/console#buckets");
});
