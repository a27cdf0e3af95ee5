import type { Rule } from "./topology";

export const ANYWHERE = "0.0.0.0/0";
const PROTOCOL_NAMES: Record<string, string> = {
  0: "All",
  1: "ICMP",
  6: "TCP",
  17: "UDP",
  58: "ICMPv6",
  "ipv6-icmp": "ICMPv6",
  icmpv6: "ICMPv6",
};

function protocolOf(rule: Rule): string {
  const protocol = rule.protocol ?? "0";
  return PROTOCOL_NAMES[protocol] ?? (/^\d/.test(protocol) ? `Protocol ${protocol}` : protocol.toUpperCase());
}

export function trafficOf(rule: Rule): string {
  const { port_range_min: min, port_range_max: max } = rule;
  const protocol = protocolOf(rule);
  if (min === null) return protocol === "All" ? "All traffic" : `All ${protocol}`;
  if (protocol.includes("ICMP")) return `${protocol} type ${min}${max === null ? "" : `, code ${max}`}`;
  return `${protocol} ${min}${min === max ? "" : `–${max}`}`;
}

/** Reads "22" or "8000-8080". */
export function portRange(text: string): Pick<Rule, "port_range_min" | "port_range_max"> {
  const [, first, last = first] = /^(\d+)(?:\s*[-–:]\s*(\d+))?$/.exec(text.trim()) ?? [];
  const [min, max] = [Number(first), Number(last)];
  if (!(min >= 1 && min <= max && max <= 65535)) throw new Error("Enter one port from 1 to 65535, or a range such as 8000-8080.");
  return { port_range_min: min, port_range_max: max };
}

/** Whether a rule admits SSH from some address outside the project's groups. */
export function admitsSsh(rule: Rule): boolean {
  const inbound = rule.direction === "ingress" && rule.ethertype === "IPv4" && !rule.remote_group_id;
  return (
    inbound && ["All", "TCP"].includes(protocolOf(rule)) && (rule.port_range_min ?? 22) <= 22 && (rule.port_range_max ?? 22) >= 22
  );
}

export function admitsOnlySsh(rules: Rule[], source: string): boolean {
  return (
    rules.length === 1 &&
    rules.every((rule) => admitsSsh(rule) && trafficOf(rule) === "TCP 22" && rule.remote_ip_prefix === source)
  );
}
