// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds the settings with which a machine boots without the server and a time server. @module */

import { encodeConfig, loadConfig } from "../config_load.ts";
import type { Contract } from "../contract.ts";
import { draftOf } from "../convert/draft.ts";
import { addBootTimeout } from "./boot_timeout.ts";
import {
  hasKubePrism,
  setHostEntries,
  setWorkerEndpoint,
  type WorkerRoute,
} from "./worker_endpoint.ts";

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
