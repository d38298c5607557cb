// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Orders calls to a machine so that try mode starts only after pending dry runs. Talos refuses a
 * configuration while it handles another one.
 *
 * @module
 */

import type { TalosApi } from "./api.ts";

type Calls = Pick<TalosApi, "tryConfiguration" | "applyConfiguration">;

/** Wraps the calls so that try mode waits for the machine's pending dry runs. */
export function withTryModeOrdering<T extends Calls>(talos: T): T {
  const underWay = new Map<Promise<unknown>, string>();
  const ordered: Calls = {
    tryConfiguration(target, config, options) {
      const call = talos.tryConfiguration(target, config, options);
      underWay.set(call, target.machineId);
      return call.finally(() => underWay.delete(call));
    },
    async applyConfiguration(target, config, options) {
      if (options?.trialMs !== undefined) {
        await Promise.allSettled(
          underWay.keys().filter((call) => underWay.get(call) === target.machineId),
        );
      }
      return await talos.applyConfiguration(target, config, options);
    },
  };
  return { ...talos, ...ordered };
}
