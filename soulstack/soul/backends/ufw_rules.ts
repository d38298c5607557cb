// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads ufw's stored rules, and chooses the position of a rule: the first match wins. @module */

import { describeIpv4Subnet, subnetContains } from "../../../lib/lang/ip.ts";

export const ANYWHERE = "0.0.0.0/0";

/** A rule for incoming packets. */
export interface UfwRule {
  /** `allow`, `limit`, `deny` or `reject`. */
  readonly action: string;
  readonly proto: string;
  /** `any`, or a list such as `80,8000:8100`. */
  readonly ports: string;
  readonly source: string;
  readonly device: string | undefined;
  /** `log` or `log-all`. */
  readonly logging?: string | undefined;
}

export interface StoredRule extends UfwRule {
  /** The position that `ufw insert` takes. */
  readonly number: number;
  /** Whether it comes from an application profile, so that a rule for its port does not replace it. */
  readonly isProfile: boolean;
}

/** Normalizes a network like ufw: clears the host bits, and omits `/32` from a single address. */
export function networkOf(source: string): string {
  const [address = "", length = "32"] = source.split("/");
  return length === "32" ? address : `${describeIpv4Subnet(source).network}/${length}`;
}

/** Parses `user.rules`. Leaves out the rules for one local address, one source port or other traffic. */
export function parseRules(text: string): StoredRule[] {
  const numbers = new Map<string, number>();
  return [...text.matchAll(/^### tuple ### (.*?)(?: comment=.*)?$/gm)].flatMap(([, line = ""]) => {
    const [verb = "", proto = "", ports = "", destination, sourcePorts, source = "", ...rest] = line
      .split(" ");
    const isProfile = rest.length > 1;
    // All rules of one profile share a number.
    const key = isProfile ? [destination, source, ...rest].join(" ") : line;
    const number = numbers.get(key) ?? numbers.size + 1;
    numbers.set(key, number);
    const [action = "", logging] = verb.split("_");
    const incoming = verb.startsWith("route:") ? null : /^in(?:_(.+))?$/.exec(rest.at(-1) ?? "");
    const isNarrow = destination !== ANYWHERE || sourcePorts !== "any";
    if (incoming === null || isNarrow) return [];
    return { action, logging, proto, ports, source, device: incoming[1], number, isProfile };
  });
}

/** Formats a rule as `ufw show added` does. With `namesSource`, one for any source omits IPv6. */
export function formatRule(
  { action, logging, proto, ports, source, device }: UfwRule,
  namesSource = source !== ANYWHERE,
): string {
  const target = namesSource || device
    ? `to any port ${ports} proto ${proto}`
    : `${ports}/${proto}`;
  return [action, device && `in on ${device}`, logging, namesSource && `from ${source}`, target]
    .filter(Boolean).join(" ");
}

function accepts({ action }: UfwRule): boolean {
  return action === "allow" || action === "limit";
}

function isBan(rule: UfwRule): boolean {
  return !accepts(rule) && rule.source !== ANYWHERE;
}

function containsNetwork(outer: string, inner: string): boolean {
  return subnetContains(outer.includes("/") ? outer : `${outer}/32`, inner);
}

function containsPorts(outer: string, inner: string): boolean {
  const [first = 0, last = first] = inner.split(":").map(Number);
  return outer === "any" || outer.split(",").some((range) => {
    const [from = 0, to = from] = range.split(":").map(Number);
    return from <= first && last <= to;
  });
}

/** Whether `outer` matches every packet that `inner` matches. */
function covers(outer: UfwRule, inner: UfwRule): boolean {
  const hasPorts = ["any", inner.proto].includes(outer.proto) &&
    containsPorts(outer.ports, inner.ports);
  const hasDevice = [undefined, inner.device].includes(outer.device);
  return hasPorts && hasDevice && containsNetwork(outer.source, inner.source);
}

/** Whether some other host can connect to a TCP port, if the default policy denies. */
export function isPortOpen(rules: readonly UfwRule[], port: number): boolean {
  return rules.filter(({ device }) => device !== "lo").some((rule) => {
    const first = rules.find((other) =>
      covers(other, { ...rule, proto: "tcp", ports: String(port) })
    );
    return first !== undefined && accepts(first);
  });
}

export interface Placement {
  /** The words before the rule in the command that adds it. */
  readonly verb: readonly string[];
  /** A rule for the same packets that must be deleted first, because ufw would keep its position. */
  readonly misplaced?: StoredRule | undefined;
  /** An earlier rule with the opposite effect that stays ahead. */
  readonly shadow?: StoredRule | undefined;
}

/**
 * Keeps this order: denials of a source, allowances, denials of a whole port. The denial of a port
 * never moves up, because it could pass the rule that admits the operator.
 */
export function placeRule(rule: UfwRule, stored: readonly StoredRule[]): Placement {
  const twin = stored.find((other) =>
    !other.isProfile &&
    (["proto", "ports", "source", "device"] as const).every((key) => other[key] === rule[key])
  );
  const opposed = stored.filter((other) =>
    other !== twin && accepts(other) !== accepts(rule) && covers(other, rule)
  );
  const shadow = opposed.find(({ number }) => number < (twin?.number ?? Infinity));
  if (isBan(rule)) return twin && !shadow ? { verb: [] } : { verb: ["prepend"], misplaced: twin };
  if (!accepts(rule)) {
    return twin && accepts(twin)
      ? { verb: [], misplaced: twin, shadow: opposed[0] }
      : { verb: [], shadow };
  }
  if (shadow === undefined) return { verb: [] };
  const ban = opposed.find(isBan);
  const wouldPassBan = stored.filter((other) => other !== twin && other.number > shadow.number)
    .filter(isBan).some((other) =>
      covers(other, { ...rule, source: other.source }) && containsNetwork(rule.source, other.source)
    );
  if (ban || wouldPassBan) return { verb: [], shadow: ban ?? shadow };
  return { verb: ["insert", String(shadow.number)], misplaced: twin };
}
