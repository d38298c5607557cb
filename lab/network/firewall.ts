// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Talos's ingress firewall. It judges only new connections, and exempts the tunnel unless that runs
 * over gRPC.
 *
 * @module
 */

import { asText, asTrees, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { subnetContains } from "../../lib/lang/ip.ts";
import type { ConfigDocument } from "../../talos/config/documents.ts";

/** Whether a machine with this configuration accepts a new connection. */
export function admits(
  documents: readonly ConfigDocument[],
  source: string,
  port: number,
  protocol: "tcp" | "udp" = "tcp",
): boolean {
  const isBlocking = documents.some(({ kind, value }) =>
    kind === "NetworkDefaultActionConfig" && value.ingress === "block"
  );
  const matches = documents
    .filter(({ kind, value }) => kind === "NetworkRuleConfig" && selects(value, port, protocol))
    .map(({ value }) => {
      const listed = (field: string) =>
        asTrees(value.ingress).some((rule) => subnetContains(asText(rule[field]), source));
      return listed("subnet") && !listed("except");
    });
  // With the default action "accept", a rule drops the sources that it does not list.
  return isBlocking ? matches.includes(true) : !matches.includes(false);
}

function selects(rule: Tree, port: number, protocol: string): boolean {
  const ports = valueAt(rule, "portSelector", "ports");
  return valueAt(rule, "portSelector", "protocol") === protocol && Array.isArray(ports) &&
    ports.some((range) => {
      const [low = 0, high = low] = String(range).split("-").map(Number);
      return low <= port && port <= high;
    });
}
