// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the config patch that makes the generation of a machine configuration fail. @module */

import { formatError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";

/**
 * Bisects the list of patches for the patch that introduces `error`.
 *
 * @returns The ID of the patch, or `undefined` if the error also occurs without any patch.
 */
export function findOffendingPatch(
  { spec: { patches, patchIds } }: Resource<typeof ClusterMachineConfigPatch>,
  error: unknown,
  generateWith: (patches: readonly string[]) => unknown,
): string | undefined {
  const failsAlike = (count: number): boolean => {
    try {
      generateWith(patches.slice(0, count));
      return false;
    } catch (other) {
      return formatError(other) === formatError(error);
    }
  };
  let [passing, failing] = [-1, patches.length];
  while (failing - passing > 1) {
    const middle = Math.ceil((passing + failing) / 2);
    if (failsAlike(middle)) failing = middle;
    else passing = middle;
  }
  return patchIds[failing - 1];
}
