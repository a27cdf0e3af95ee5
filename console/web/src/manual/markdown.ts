import { Marked } from "marked";

/** As mdBook makes it, so that the manual's links work in both. */
function anchor(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, "")
    .replaceAll(" ", "-");
}

const marked = new Marked({
  walkTokens(token): void {
    if (token.type === "link" && !token.href.includes(":")) token.href = token.href.replace(/\.md(?=#|$)/, "");
  },
  renderer: {
    html: () => "",
    // They show the console itself.
    image: () => "",
    heading({ depth, text, tokens }): string {
      const tag = `h${Math.max(depth, 2)}`;
      return `<${tag} id="${anchor(text)}">${this.parser.parseInline(tokens)}</${tag}>`;
    },
  },
});

export function render(markdown: string): { title: string; html: string } {
  const [heading = "", title = ""] = /^# (.*)/m.exec(markdown) ?? [];
  const html = marked.parse(markdown.replace(heading, ""), { async: false });
  return { title, html: html.replace(/<(pre|table)>/g, '<$1 tabindex="0">') };
}
