// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends a configuration on a new connection, once its node's network has been changed in try mode.
 *
 * After a smaller MTU, the earlier connection still carries short requests. A configuration would
 * wait in its send buffer, and reach the node after Talos has rolled the change back.
 *
 * @module
 */

import type { TalosApi } from "../../../talos/api.ts";
import type { TalosTarget } from "../../../talos/target.ts";

type Calls = Pick<TalosApi, "tryConfiguration" | "applyConfiguration">;

/** @param open Returns the calls of a new connection, which its disposal closes. */
export function withNewConnections<T extends Calls>(
  talos: T,
  open: (target: TalosTarget) => Calls & Disposable,
): T {
  const tried = new Set<string>();
  const send = async <R>(target: TalosTarget, call: (calls: Calls) => Promise<R>): Promise<R> => {
    if (!tried.has(target.machineId)) return await call(talos);
    const fresh = open(target);
    try {
      return await call(fresh);
    } finally {
      fresh[Symbol.dispose]();
    }
  };
  const calls: Calls = {
    tryConfiguration: (target, ...rest) =>
      send(target, (each) => each.tryConfiguration(target, ...rest)),
    applyConfiguration(target, config, options) {
      const sent = send(target, (each) => each.applyConfiguration(target, config, options));
      if (options?.trialMs !== undefined) tried.add(target.machineId);
      return sent;
    },
  };
  return { ...talos, ...calls };
}
