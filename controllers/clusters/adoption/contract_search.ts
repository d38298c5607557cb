// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the version contract that the patches of `omnictl cluster import` were made for. The client
 * takes it from a flag, and does not send it to the server.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { differences } from "../../../talos/config/adoption/compare.ts";
import { identityOf } from "../../../talos/config/adoption/identity.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import { contractOf, formatContract } from "../../../talos/config/contract.ts";
import { generateManagedBase } from "../../../talos/config/generate/managed.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";

/** Older contracts have no documents that connect a machine to the server. */
const OLDEST_MINOR = 5;

/** A control plane, as the search needs it. */
export interface ContractSample {
  readonly running: string;
  readonly patches: readonly string[];
  readonly kubernetesVersion: string;
  /** The Talos version that the machine runs. */
  readonly talosVersion: string;
}

/** The contract that reproduces the running configuration best; `present` unless one is better. */
export function findContract(sample: ContractSample, present: string): string {
  const running = loadConfig(sample.running);
  const identity = identityOf(sample.running);
  const distanceOf = (minor: number): number => {
    try {
      const base = generateManagedBase({
        ...identity,
        kubernetesVersion: sample.kubernetesVersion,
        contract: contractOf(1, minor),
        machineType: "controlplane",
      }, {});
      return differences(loadConfig(applyPatches(base, sample.patches)), running).length;
    } catch (error) {
      // A patch deletes a setting that this contract does not generate.
      if (codeOf(error) !== "invalidArgument") throw error;
      return Infinity;
    }
  };
  let best = { contract: present, distance: distanceOf(talosMinor(present)) };
  for (let minor = talosMinor(sample.talosVersion); minor >= OLDEST_MINOR; minor--) {
    if (best.distance === 0) break;
    const distance = distanceOf(minor);
    if (distance >= best.distance) continue;
    best = { contract: formatContract(contractOf(1, minor)), distance };
  }
  return best.contract;
}
