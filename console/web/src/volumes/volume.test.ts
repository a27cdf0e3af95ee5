import { expect, test } from "vitest";
import { type Item, isDeletable, stateOf } from "./volume";

const damaged = (status: string): Item => ({
  id: "1",
  name: null,
  description: null,
  status,
  size: 1,
  created_at: "",
  metadata: { "halo:damaged": "True" },
});

test("damage is shown instead of a settled state, and does not prevent deletion", () => {
  expect(stateOf(damaged("in-use"))).toEqual(["Damaged", "bad"]);
  expect(stateOf(damaged("deleting"))).toEqual(["Deleting", "busy"]);
  expect(stateOf({ ...damaged("available"), metadata: {} })).toEqual(["Available", "neutral"]);
  expect(isDeletable(damaged("available"))).toBe(true);
});
