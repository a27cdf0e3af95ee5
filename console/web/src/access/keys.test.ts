import { expect, test, vi } from "vitest";
import { createKey } from "./keys";

test.each([{ expiresMs: 1, limits: {} }, { limits: { buckets: ["b"] } }, { limits: { read_only: true } }])(
  "a key whose limit an older service ignored is deleted, not shown: %j",
  async (limit) => {
    const requests: string[] = [];
    vi.stubGlobal("fetch", async (url: string, { method }: RequestInit) => {
      requests.push(`${method} ${url}`);
      return Response.json({ credential: { access: "KEY", secret: "secret" } });
    });
    await expect(createKey({ scope: "s", user: "u", project: "p", name: "n", ...limit })).rejects.toThrow("upgrade");
    expect(requests[1]).toBe("DELETE /api/s/identity/v3/users/u/credentials/OS-EC2/KEY");
    vi.unstubAllGlobals();
  },
);
