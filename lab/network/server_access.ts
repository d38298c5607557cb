// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies a machine's ingress firewall to the connections of the server. @module */

import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
import type { Boot } from "../boot/boot.ts";
import type { ServingNetwork } from "./direct.ts";
import { admits } from "./firewall.ts";

/** Whether the firewall drops a new connection of the server on this network. */
export function blocksServer(
  { tunnel, config }: Boot,
  network: ServingNetwork,
  port: number,
): boolean {
  return tunnel?.isOverGrpc === true && tunnel.net === network &&
    !admits(config?.documents ?? [], SERVER_TUNNEL_ADDRESS, port);
}
