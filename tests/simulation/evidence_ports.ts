// SPDX-License-Identifier: AGPL-3.0-or-later

/** The secrets of the simulated clusters, and the addresses of their API servers. @module */

import { parseContract } from "../../talos/config/contract.ts";
import { bundleToJson, generateBundle } from "../../talos/config/secrets/bundle.ts";

let secrets: Promise<Uint8Array> | undefined;

/** The address of a machine's API server. */
export function endpointOf(machineId: string): string {
  return `[${machineId}]:6443`;
}

/** The data of a ClusterSecret. It takes long to generate, so all clusters share it. */
export function clusterSecrets(): Promise<Uint8Array> {
  return secrets ??= generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() })
    .then((bundle) => new TextEncoder().encode(bundleToJson(bundle)));
}
