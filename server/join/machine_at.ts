// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifies a caller inside the tunnel. WireGuard authenticates its address. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { LABEL_MACHINE_ADDRESS } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";

/** The ID of the admitted machine with this tunnel address. Quarantined machines are not found. */
export function machineAt(state: StateCore, address: string): string | undefined {
  return listResources(state, Machine, { [LABEL_MACHINE_ADDRESS]: address })[0]?.metadata.id;
}
