// SPDX-License-Identifier: AGPL-3.0-or-later

/** Allocates the address of a machine inside the WireGuard tunnel. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import {
  type RandomBytes,
  randomNodeAddress,
  randomVirtualAddress,
  VIRTUAL_PORT,
} from "../../link/addresses.ts";
import { LABEL_MACHINE_ADDRESS } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";

/** A machine's address in the tunnel. */
export interface Address {
  /** Its address with the length of the prefix. */
  readonly subnet: string;
  /** The virtual endpoint of a tunnel over gRPC; empty for UDP. */
  readonly virtualEndpoint: string;
}

/** The dependencies of address allocation. */
export interface AddressSource {
  readonly state: StateCore;
  readonly random: RandomBytes;
}

/** Allocates an address, or keeps the machine's previous address. */
export function addressFor(
  overGrpc: boolean,
  before: Address | undefined,
  source: AddressSource,
): Address {
  return {
    subnet: before?.subnet ?? `${freeAddress(source)}/64`,
    // A virtual endpoint stays the same across reboots.
    virtualEndpoint: overGrpc
      ? before?.virtualEndpoint || `[${randomVirtualAddress(source.random)}]:${VIRTUAL_PORT}`
      : "",
  };
}

/** Picks an unused random address. With 64 random bits, a retry is almost never needed. */
function freeAddress({ state, random }: AddressSource): string {
  while (true) {
    const address = randomNodeAddress(random);
    const holders = listResources(state, Machine, { [LABEL_MACHINE_ADDRESS]: address });
    if (holders.length === 0) return address;
  }
}
