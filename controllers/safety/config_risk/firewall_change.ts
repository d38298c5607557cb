// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares two ingress firewalls, to find the ports that lose source addresses. @module */

import { createHash } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { boundariesOfSubnet } from "../../../lib/lang/ip.ts";
import { admits, type Firewall, type HostPort, isFiltering, rulesOfPort } from "./firewall.ts";

/** The firewall of one machine, before and after a change that restricts some port. */
export interface FirewallChange {
  readonly before: Firewall;
  readonly after: Firewall;
  /** The same on all machines that get the same change. */
  readonly key: string;
}

type Firewalls = Omit<FirewallChange, "key">;

/** The subnets of all IPv4 and all IPv6 addresses. */
export const ADDRESS_FAMILIES: readonly string[] = ["0.0.0.0/0", "::/0"];

/** The protocols whose ports a rule can select. */
export const PROTOCOLS: readonly string[] = ["tcp", "udp"];

const MAX_PORT = 65_535;
/** Kubernetes's default range. */
const [FIRST_NODE_PORT, LAST_NODE_PORT] = [30_000, 32_767];

/** Whether a port is in the range of NodePorts. */
export function isNodePort(port: number): boolean {
  return FIRST_NODE_PORT <= port && port <= LAST_NODE_PORT;
}

/** The first port of each range of NodePorts in which all ports have the same rules. */
export function boundaryNodePortsOf(firewalls: Firewalls): number[] {
  return [FIRST_NODE_PORT, ...boundaryPortsOf(firewalls)].filter(isNodePort);
}

/** Whether some NodePort loses a source. */
export function restrictsNodePorts(firewalls: Firewalls): boolean {
  return boundaryNodePortsOf(firewalls).some((port) =>
    PROTOCOLS.some((protocol) => lostSourcesOf(firewalls, { protocol, port }).length > 0)
  );
}

/** Such as `443/tcp`. */
export function formatPort({ port, protocol }: HostPort): string {
  return `${port}/${protocol}`;
}

/** The reverse of {@linkcode formatPort}. */
export function parsePort(text: string): HostPort {
  const [port, protocol = ""] = text.split("/");
  return { port: Number(port), protocol };
}

/** `undefined` if no port loses a source, so that opening a firewall never waits. */
export function firewallChangeOf(before: Firewall, after: Firewall): FirewallChange | undefined {
  if (!isFiltering(after) || isDeepStrictEqual(before, after)) return undefined;
  const firewalls = { before, after };
  const isRestricting = boundaryPortsOf(firewalls).some((port) =>
    PROTOCOLS.some((protocol) => lostSourcesOf(firewalls, { protocol, port }).length > 0)
  );
  if (!isRestricting) return undefined;
  const key = createHash("sha256").update(JSON.stringify(firewalls)).digest("hex").slice(0, 12);
  return { ...firewalls, key };
}

/** The first port of each range in which all ports have the same rules. */
function boundaryPortsOf({ before, after }: Firewalls): number[] {
  const ranges = [...before.rules, ...after.rules].flatMap(({ ports }) => ports);
  return [...new Set([1, ...ranges.flatMap(([low = 0, high = low]) => [low, high + 1])])]
    .filter((port) => port <= MAX_PORT);
}

/** The first address of each range that reaches a port before the change, but not after it. */
export function lostSourcesOf({ before, after }: Firewalls, port: HostPort): string[] {
  const [old, wanted] = [rulesOfPort(before, port), rulesOfPort(after, port)];
  if (before.blocksByDefault === after.blocksByDefault && isDeepStrictEqual(old, wanted)) return [];
  const listed = [...old, ...wanted].flatMap((rule) => [...rule.subnets, ...rule.exceptions]);
  return [...new Set([...ADDRESS_FAMILIES, ...listed].flatMap(boundariesOfSubnet))]
    .filter((address) => admits(before, port, address) && !admits(after, port, address));
}

/** The sources that the rules of a port list; empty if it has no rule. */
export function describeSources(firewall: Firewall, port: HostPort): string {
  const ofRules = rulesOfPort(firewall, port).map(({ subnets, exceptions }) =>
    subnets.join(", ") + (exceptions.length > 0 ? ` (except ${exceptions.join(", ")})` : "")
  );
  return [...new Set(ofRules)].sort().join(firewall.blocksByDefault ? ", " : ", if also in ");
}
