import { expect, test } from "vitest";
import type { Volume } from "../volume";
import { type Backup, canOverwrite, DAY_MINUTES, formatInterval, lockOf, offsetOf, partsOf, timeOf } from "./backup";

const backup = (metadata = {}): Backup => ({ size: 2, metadata }) as Backup;

test("saving a schedule keeps its day, and a time fits any interval", () => {
  const offset = 3 * DAY_MINUTES + 150;
  expect(timeOf(offset)).toBe("02:30");
  expect(offsetOf("02:30", 7 * DAY_MINUTES, offset)).toBe(offset);
  expect(offsetOf("02:30", 60, offset)).toBe(30);
  expect([offsetOf("00:00", 60), offsetOf("", 60, 5)]).toEqual([0, undefined]);
  expect([90, 2160, 1440].map(formatInterval)).toEqual(["90 minutes", "36 hours", "1 day"]);
});

test("only the backups of one VM at one instant belong together", () => {
  const all = [undefined, undefined, "a", "a", "b"].map((id) => backup({ "halo:server_backup": id }));
  expect(all.map((one) => partsOf(one, all).length)).toEqual([1, 1, 2, 2, 1]);
});

test("a restore overwrites only a detached, writable volume that is large enough", () => {
  const takes = (status: string, size: number, metadata = {}) => canOverwrite(backup(), { status, size, metadata } as Volume);
  expect([takes("available", 2), takes("error_restoring", 3)]).not.toContain(false);
  expect([takes("available", 1), takes("in-use", 2), takes("available", 2, { readonly: "True" })]).not.toContain(true);
});

test("an expired lock is not shown", () => {
  const locks = ["2001-01-01", "9999-01-01"].map((until) => lockOf(backup({ "halo:locked_until": until })));
  expect(locks).toEqual([undefined, "9999-01-01"]);
});
