import { useQuery } from "@tanstack/react-query";
import { BookOpen } from "lucide-react";
import { type ReactNode, useEffect } from "react";
import { useParams } from "react-router";
import { Button, Loaded, Page } from "../ui";
import { render } from "./markdown";

async function load(page: string): Promise<ReturnType<typeof render>> {
  // A path with dots could lead to a stored object.
  const response = /^[\w/-]+$/.test(page) ? await fetch(`/assets/manual/${page}.md`) : undefined;
  if (!response?.ok) throw new Error("The manual has no such page.");
  return render(await response.text());
}

function Manual(): ReactNode {
  const page = useParams()["*"] || "SUMMARY";
  const query = useQuery({ queryKey: ["manual", page], queryFn: () => load(page), staleTime: "static" });
  useEffect(() => {
    if (query.data) document.getElementById(location.hash.slice(1))?.scrollIntoView();
  }, [query.data]);
  return (
    <Page title={query.data?.title ?? "Manual"} icon={BookOpen} buttons={<Button to="/manual/SUMMARY">All pages</Button>}>
      {/* biome-ignore lint/security/noDangerouslySetInnerHtml: the text is compiled into the program. */}
      <Loaded query={query}>{({ html }) => <article className="manual" dangerouslySetInnerHTML={{ __html: html }} />}</Loaded>
    </Page>
  );
}

export const PAGES = { manual: <Manual /> };
