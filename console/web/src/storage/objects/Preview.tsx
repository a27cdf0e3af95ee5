import { EyeOff } from "lucide-react";
import { type ReactNode, useState } from "react";
import { useData } from "../../api";
import { Code, Empty, formatBytes, Loaded } from "../../ui";
import { downloadUrl } from "../bucket";
import { type Bucket, s3, storedHeader } from "../s3";
import { PdfPreview } from "./PdfPreview";
import { asText } from "./text";

type Props = { bucket: Bucket; objectKey: string; version?: string; head: Headers };

const TEXT_BYTES_MAX = 128 * 1024;
const IMAGE_BYTES_MAX = 64 * 2 ** 20;
const EXTENSIONS = {
  image: /\.(png|jpe?g|gif|webp|avif|bmp|svg)$/i,
  video: /\.(mp4|m4v|webm|mov|ogv)$/i,
  audio: /\.(mp3|m4a|ogg|wav|flac)$/i,
};

function NoPreview({ text }: { text: string }): ReactNode {
  return <Empty icon={EyeOff} tone="neutral" title="No preview" text={text} />;
}

function TextPreview({ bucket, objectKey: key, version, head }: Props): ReactNode {
  const request = { key, query: { versionId: version }, headers: { Range: `bytes=0-${TEXT_BYTES_MAX - 1}` } };
  const start = useData(
    ["storage", bucket.name, "text", key, version, head.get("etag")],
    async (api) => asText(await (await s3({ ...bucket, api }, { ...request, optional: true })).arrayBuffer()),
    { gcTime: 0 },
  );
  const isCut = Number(head.get("content-length")) > TEXT_BYTES_MAX;
  const show = (text: string): ReactNode => (
    <div className="flex size-full flex-col *:first:min-h-0 *:first:flex-1 *:first:border-0">
      <Code label="Contents">{text}</Code>
      {isCut && (
        <p className="border-t px-3 py-2 text-muted text-xs">
          The first {formatBytes(TEXT_BYTES_MAX)}. Download the file for the rest.
        </p>
      )}
    </div>
  );
  return (
    <Loaded query={start} height="h-full">
      {(text) => (text === null ? <NoPreview text="Download this file to open it." /> : show(text))}
    </Loaded>
  );
}

/** Stored data is shown only as text, on a canvas or in a media element, where no script runs. */
export function Preview(props: Props): ReactNode {
  const { bucket, objectKey, version, head } = props;
  const [hasFailed, setFailed] = useState(false);
  const size = Number(head.get("content-length"));
  const type = /^(image|video|audio)\//.exec(storedHeader(head, "content-type") ?? "")?.[1];
  const kind = type ?? Object.entries(EXTENSIONS).find(([, pattern]) => pattern.test(objectKey))?.[0];
  // The browser would reuse an image that has the same URL, even after the file was replaced.
  const src = downloadUrl(bucket, objectKey, { version, inline: 1, etag: head.get("etag") ?? undefined });
  const media = { src, onError: () => setFailed(true), className: "max-h-full max-w-full" };
  if (size === 0) return <NoPreview text="This file is empty." />;
  if (/^application\/pdf/.test(storedHeader(head, "content-type") ?? "") || /\.pdf$/i.test(objectKey)) {
    const fallback = <NoPreview text="This PDF is too large, damaged or protected by a password. Download it to open it." />;
    return size > IMAGE_BYTES_MAX ? fallback : <PdfPreview key={src} src={src} fallback={fallback} />;
  }
  if (!kind || hasFailed) return <TextPreview {...props} />;
  if (kind === "image") {
    return size > IMAGE_BYTES_MAX ? (
      <NoPreview text="This image is too large. Download it to open it." />
    ) : (
      <img alt="Preview" {...media} />
    );
  }
  const Player = kind === "video" ? "video" : "audio";
  return <Player controls preload="metadata" aria-label="Preview" {...media} />;
}
