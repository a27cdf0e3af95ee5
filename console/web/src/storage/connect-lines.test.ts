import { expect, test } from "vitest";
import { connectLines } from "./connect-lines";

const connection = { endpoint: "http://nas:9000", ec2: null, region: "r", bucket: "backup", access: "a", secret: "s", ca: null };

test("aws gets the EC2 endpoint only if the cluster has one", () => {
  const lines = (ec2: string | null): string => connectLines("aws", { ...connection, ec2, hasRepository: false });
  expect(lines("http://nas:8788")).toContain("\nexport AWS_ENDPOINT_URL_EC2=http://nas:8788\n");
  expect(lines(null)).not.toContain("EC2");
});

test("only a new restic repository gets a new password", () => {
  expect(connectLines("restic", { ...connection, hasRepository: false })).toMatch(/urandom.*restic init$/s);
  expect(connectLines("restic", { ...connection, hasRepository: true })).not.toMatch(/urandom|init/);
});
