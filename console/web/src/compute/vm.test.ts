import { expect, test } from "vitest";
import type { Image } from "../images/image";
import { GIB } from "../ui/format";
import { canResize, encodeUserData, type Flavor, fits, freeName, loginUser, quotaProblem, stateOf, type Vm, verbsOf } from "./vm";

const TINY = { vcpus: 1, ram: 512, disk: 1 };
const image = (fields: Partial<Image>): Image => ({ min_ram: 0, min_disk: 0, size: 1024, ...fields }) as Image;

test.each([
  [
    "ACTIVE",
    null,
    "host",
    "Running",
    ["Stop", "Reboot", "Reset", "Pause", "Suspend", "Snapshot", "Resize", "Rebuild", "Rescue", "Shelve", "Edit", "Lock"],
  ],
  ["VERIFY_RESIZE", "resize_confirming", "host", "Confirming", []],
  ["ACTIVE", "powering-off", "host", "Stopping", []],
  ["REBOOT", "rebooting", "host", "Rebooting", ["Reset"]],
  ["SHUTOFF", null, "host", "Stopped", ["Start", "Snapshot", "Resize", "Rebuild", "Rescue", "Shelve", "Edit", "Lock"]],
  ["BUILD", "spawning", "host", "Creating", []],
  ["ERROR", null, "host", "Failed", ["Retry", "Rebuild", "Rescue", "Edit", "Lock"]],
  ["ERROR", null, "", "Failed", []],
])("a VM in %s with task %s on '%s' is %s", (status, task, hostId, word, verbs) => {
  const vm = { status, hostId, "OS-EXT-STS:task_state": task } as Vm;
  expect([stateOf(vm)[0], verbsOf(vm)]).toEqual([word, verbs]);
});

test("a size must hold the image's virtual disk and minimums", () => {
  expect(fits(TINY, image({ virtual_size: GIB, min_disk: 1, min_ram: 512 }))).toBe(true);
  for (const more of [{ virtual_size: GIB + 1 }, { min_disk: 2 }, { min_ram: 513 }]) expect(fits(TINY, image(more))).toBe(false);
});

test("a resize needs another flavor, and shrinks no disk", () => {
  const allows = (change: Partial<Flavor>): boolean =>
    canResize({ ...TINY, ephemeral: 1, original_name: "a" }, {
      ...TINY,
      "OS-FLV-EXT-DATA:ephemeral": 1,
      name: "a",
      ...change,
    } as Flavor);
  expect([{ name: "b" }, { ram: 256 }].every(allows)).toBe(true);
  expect([{}, { disk: 0 }, { "OS-FLV-EXT-DATA:ephemeral": 0 }].some(allows)).toBe(false);
});

test("a quota may be filled exactly, and -1 is no limit", () => {
  const quota = { instances: { in_use: 9, limit: -1 }, cores: { in_use: 3, limit: 4 }, ram: { in_use: 0, limit: 512 } };
  expect(quotaProblem(quota, TINY)).toBeUndefined();
  expect(quotaProblem(quota, { ...TINY, vcpus: 2 })).toContain("3 of 4 vCPUs");
});

test("the default name is unused", () => {
  expect(freeName([{ name: "vm-2" }, { name: "vm-1" }])).toBe("vm-3");
});

test("user data is UTF-8 with LF", () => {
  expect(encodeUserData("#!\r\n€")).toBe(Buffer.from("#!\n€").toString("base64"));
  expect(encodeUserData("")).toBeUndefined();
  expect(() => encodeUserData("€".repeat(20_000))).toThrow("60000 bytes");
});

test("an image cannot add words or options to the SSH command", () => {
  expect(loginUser(image({ os_admin_user: "cloud-user" }))).toBe("cloud-user");
  expect(loginUser(image({ name: "Debian 13" }))).toBe("debian");
  for (const os_admin_user of ["-v", "a b", "a;b", "a\n"]) expect(loginUser(image({ os_admin_user }))).toBe("root");
});
