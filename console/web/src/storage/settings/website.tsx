import type { ReactNode } from "react";
import { useSession } from "../../api";
import { FormDialog, Notice, TextField, type Values } from "../../ui";
import type { Bucket } from "../s3";
import { element, textOf, withText, type Xml } from "../xml";
import { changeSetting } from "./document";

const INDEX = ["IndexDocument", "Suffix"];
const ERROR = ["ErrorDocument", "Key"];

/** Websites are also served on the S3 port. */
export function useWebsiteUrl(bucket: Bucket): string | undefined {
  const { s3, website_domain } = useSession();
  if (!s3.endpoint || !website_domain) return undefined;
  const url = new URL("/", s3.endpoint);
  url.hostname = `${bucket.name}.${website_domain}`;
  return url.href;
}

export function WebsiteForm({ bucket, root }: { bucket: Bucket; root: Xml }): ReactNode {
  const redirect = textOf(root, "RedirectAllRequestsTo", "HostName");
  const save = (values: Values): Promise<void> =>
    changeSetting(bucket, "website", (newest) => {
      const [blank, index] = [element(newest.name, []), values.text("index").trim()];
      return index ? withText(withText(redirect ? blank : newest, INDEX, index), ERROR, values.text("error").trim()) : blank;
    });
  return (
    <FormDialog
      title="Website"
      description="Visitors see only the files that you make public under Permissions."
      submit="Save"
      done="Saved the website."
      onSubmit={save}
    >
      {redirect && <Notice tone="warn">Saving ends the redirect of all requests to {redirect}.</Notice>}
      <TextField
        label="Index document"
        name="index"
        defaultValue={textOf(root, ...INDEX) || "index.html"}
        hint="Leave it empty to turn the website off and delete its routing rules."
      />
      <TextField label="Error document" name="error" placeholder="None" defaultValue={textOf(root, ...ERROR)} />
    </FormDialog>
  );
}
