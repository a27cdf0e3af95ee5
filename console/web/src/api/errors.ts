import { unescaped } from "./entities";

/** A failed request. The message is a sentence for the user; status 0 means that no response arrived. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    message: string,
  ) {
    super(message);
  }

  /** Whether the same request may succeed later. */
  get isTemporary(): boolean {
    return [0, 408, 429, 500, 502, 503, 504].includes(this.status);
  }
}

export function unreachable(): ApiError {
  return new ApiError(0, "unreachable", "The console did not respond. Check your connection and that the cluster is running.");
}

export function sentence(text: string): string {
  const start = text.trim().replace(/^[a-z](?=[a-z]*[ ,])/, (letter) => letter.toUpperCase());
  return /[.!?]$/.test(start) ? start : `${start}.`;
}

export function messageOf(error: unknown): string {
  return sentence(error instanceof Error ? error.message : String(error));
}

const MESSAGE_CHARS_MAX = 1000;

function plainText(markup: string): string {
  return unescaped(markup.replace(/<[^<>]*>/g, " "));
}

/** Reads the error documents of the console, the admin API, S3, Swift and the OpenStack services. */
function parse(body: string): { code?: unknown; message?: unknown } {
  if (body.includes("<Error")) {
    return { code: /<Code>([^<]*)/.exec(body)?.[1], message: plainText(/<Message>([^<]*)/.exec(body)?.[1] ?? "") };
  }
  try {
    const document = JSON.parse(body);
    if (typeof document.error === "string") return { code: document.code, message: document.error };
    if (document.faultstring) return { message: document.faultstring };
    const inner = document.message ? document : Object.values(document)[0];
    return { code: inner.type, message: inner.message.replaceAll("<br />", " ") };
  } catch {
    const text = body.startsWith("<") ? plainText(body.replace(/^.*<\/h1>/s, "")) : body;
    return { message: text.replace(/^\d{3} .*\n\n/, "") };
  }
}

/** `fromHalo` is whether the response has the header X-Halo-Console; without it, a reverse proxy sent it. */
export function responseError(status: number, body: string, fromHalo: boolean): ApiError {
  if (!fromHalo) {
    const cause =
      status === 413
        ? "limits the size of requests. Ask an administrator to raise the limit (client_max_body_size in nginx)."
        : `responded with status ${status}. Check the proxy and that the cluster is running.`;
    return new ApiError(status, "proxy", `A proxy in front of Halo ${cause}`);
  }
  const { code, message } = parse(body);
  const text = typeof message === "string" ? message.trim().slice(0, MESSAGE_CHARS_MAX) : "";
  const action = /^Access Denied: not authorized to perform (s3:\w+)/.exec(text)?.[1];
  if (action)
    return new ApiError(
      status,
      "AccessDenied",
      `Your roles do not allow this, or a policy denies ${action}. Ask an administrator for access.`,
    );
  const isBareRefusal =
    status === 403 &&
    /^$|^Access (was )?denied( to this resource)?\.?$|^You are not authorized to (perform|complete)|^Policy doesn't/i.test(text);
  return new ApiError(
    status,
    typeof code === "string" ? code : "",
    isBareRefusal
      ? "Your roles do not allow this. Ask an administrator for access."
      : sentence(text || `The request failed with status ${status}`),
  );
}
