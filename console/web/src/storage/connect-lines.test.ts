import { expect, test } from "vitest";
import { connectLines } from "./connect-lines";

const connection = { endpoint: "http://nas:9000", region: "r", bucket: "backup", access: "a", secret: "s", ca: null };

test("only a new restic repository gets a new password", () => {
  expect(connectLines("restic", { ...connection, hasRepository: false })).toMatch(/urandom.*restic init$/s);
  expect(connectLines("restic", { ...connection, hasRepository: true })).not.toMatch(/urandom|init/);
});
