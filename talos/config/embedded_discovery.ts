// SPDX-License-Identifier: AGPL-3.0-or-later

/** The settings that point a machine at the server's embedded discovery service. @module */

import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
import { type Contract, since } from "./contract.ts";

/** The address of the service inside the tunnel. For `http`, Talos uses gRPC without TLS. */
export const EMBEDDED_DISCOVERY_URL = `http://[${SERVER_TUNNEL_ADDRESS}]:8093`;

/**
 * The patch that enables the embedded service. Before Talos 1.14 a machine uses only one service,
 * so the patch replaces the public service. From 1.14 on, it adds a second service.
 */
export function embeddedDiscoveryPatch(contract: Contract): string {
  const endpoint = EMBEDDED_DISCOVERY_URL;
  return JSON.stringify(
    since(contract, 14)
      ? { apiVersion: "v1alpha1", kind: "DiscoveryServiceConfig", name: "embedded", endpoint }
      : { cluster: { discovery: { enabled: true, registries: { service: { endpoint } } } } },
  );
}
