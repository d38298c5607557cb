// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds the settings with which a machine boots without the server and a time server. @module */

import { encodeConfig, loadConfig } from "../config_load.ts";
import type { Contract } from "../contract.ts";
import { draftOf } from "../convert/draft.ts";
import { addBootTimeout } from "./boot_timeout.ts";
import { hasKubePrism, setHostEntries, setWorkerEndpoint } from "./worker_endpoint.ts";

/** How a worker finds its control planes. */
export interface WorkerRoute {
  /** The control planes' own addresses. */
  readonly addresses: readonly string[];
  /** Unset until a running worker has the host entries, because Talos caches a failed lookup. */
  readonly usesName: boolean;
}

/**
 * Completes a configuration that has all its patches and site settings. Those would otherwise put
 * the name into `no_proxy`, and a change of that variable reboots the machine.
 *
 * @param route Absent for a control plane, and in a cluster with an endpoint of its own.
 */
export function withBootSettings(config: string, contract: Contract, route?: WorkerRoute): string {
  const draft = draftOf(loadConfig(config));
  addBootTimeout(draft, contract);
  if (route !== undefined && hasKubePrism(draft)) {
    setHostEntries(draft, route.addresses);
    if (route.usesName) setWorkerEndpoint(draft);
  }
  return encodeConfig([...draft.values()]);
}
