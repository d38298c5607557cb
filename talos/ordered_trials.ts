// SPDX-License-Identifier: AGPL-3.0-or-later

/** A dry run stops the timer of a configuration on trial, so no trial may overtake one. @module */

import type { TalosApi } from "./api.ts";

type Calls = Pick<TalosApi, "tryConfiguration" | "applyConfiguration">;

/** The same calls, but a trial begins only when the dry runs on its machine have ended. */
export function withOrderedTrials<T extends Calls>(talos: T): T {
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
      await talos.applyConfiguration(target, config, options);
    },
  };
  return { ...talos, ...ordered };
}
