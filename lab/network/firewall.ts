// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Talos's ingress firewall. It judges only new connections, and exempts the tunnel unless that runs
 * over gRPC.
 *
 * @module
 */

import { SERVER_TUNNEL_ADDRESS } from "../../base/tunnel.ts";
import { asText, asTrees, type Tree, valueAt } from "../../kubernetes/objects.ts";
import { subnetContains } from "../../lang/ip.ts";
import type { ConfigDocument } from "../../talos/config/documents.ts";
import type { Boot } from "../boot/boot.ts";
import type { ServingNetwork } from "./direct.ts";

/** Whether the firewall drops a new connection of the server on this network. */
export function blocksServer(
  { tunnel, config }: Boot,
  network: ServingNetwork,
  port: number,
): boolean {
  return tunnel?.isOverGrpc === true && tunnel.net === network &&
    !admits(config?.documents ?? [], SERVER_TUNNEL_ADDRESS, port);
}

/** Whether a machine with this configuration accepts a new TCP connection. */
export function admits(
  documents: readonly ConfigDocument[],
  source: string,
  port: number,
): boolean {
  const isBlocking = documents.some(({ kind, value }) =>
    kind === "NetworkDefaultActionConfig" && value.ingress === "block"
  );
  const matches = documents
    .filter(({ kind, value }) => kind === "NetworkRuleConfig" && selects(value, port))
    .map(({ value }) => {
      const listed = (field: string) =>
        asTrees(value.ingress).some((rule) => subnetContains(asText(rule[field]), source));
      return listed("subnet") && !listed("except");
    });
  // With the default action "accept", a rule drops the sources that it does not list.
  return isBlocking ? matches.includes(true) : !matches.includes(false);
}

function selects(rule: Tree, port: number): boolean {
  const ports = valueAt(rule, "portSelector", "ports");
  return valueAt(rule, "portSelector", "protocol") === "tcp" && Array.isArray(ports) &&
    ports.some((range) => {
      const [low = 0, high = low] = String(range).split("-").map(Number);
      return low <= port && port <= high;
    });
}
