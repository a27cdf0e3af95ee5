import { expect, test } from "vitest";
import { ANYWHERE, admitsOnlySsh, admitsSsh, portRange, trafficOf } from "./rules";
import { freeRange, type Rule } from "./topology";

const SSH = { direction: "ingress", ethertype: "IPv4", protocol: "tcp", remote_ip_prefix: ANYWHERE, ...portRange("22") } as Rule;

test.each<[Partial<Rule>, string, boolean]>([
  [{ protocol: "6" }, "TCP 22", true],
  [portRange("1 - 22"), "TCP 1–22", true],
  [{ protocol: null, port_range_min: null, port_range_max: null }, "All traffic", true],
  [portRange("21"), "TCP 21", false],
  [portRange("23"), "TCP 23", false],
  [{ protocol: "udp" }, "UDP 22", false],
  [{ protocol: "icmp", port_range_min: 0, port_range_max: null }, "ICMP type 0", false],
  [{ direction: "egress" }, "TCP 22", false],
  [{ ethertype: "IPv6" }, "TCP 22", false],
  [{ remote_group_id: "default" }, "TCP 22", false],
])("the rule %j", (fields, text, admits) => {
  expect([trafficOf({ ...SSH, ...fields }), admitsSsh({ ...SSH, ...fields })]).toEqual([text, admits]);
});

test("a group that allows more than was asked is not reused for SSH", () => {
  expect(admitsOnlySsh([SSH], ANYWHERE)).toBe(true);
  expect(admitsOnlySsh([SSH], "192.0.2.0/24")).toBe(false);
  for (const rules of [[], [SSH, { ...SSH, protocol: "udp" }], [{ ...SSH, port_range_max: 80 }]])
    expect(admitsOnlySsh(rules, ANYWHERE)).toBe(false);
});

test.each([" ", "0", "65536", "9-8", "80,443", "ssh"])("'%s' is no port range", (text) => {
  expect(() => portRange(text)).toThrow("1 to 65535");
});

test("the default range overlaps neither larger nor smaller subnets", () => {
  expect(freeRange(["10.0.0.0/15", "10.2.0.128/30"])).toBe("10.3.0.0/24");
  expect(freeRange(["10.0.0.0/8", "fd00::/64"])).toBe("192.168.1.0/24");
});
