// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Edits the partial configuration of a machine in maintenance mode, in turn with the calls that
 * apply a complete one. An edit that arrived just after such a call would replace its result.
 *
 * @module
 */

import { codeOf } from "../lib/base/errors.ts";
import type { TalosApi, TalosCallOptions } from "./api.ts";
import type { TalosTarget } from "./target.ts";

type Calls = Pick<TalosApi, "readConfiguration" | "applyConfiguration">;

/** The call that {@linkcode withPartialEdits} adds. */
export interface PartialEdits {
  /** Reads the configuration, which may be empty, and applies the result of `edit` if it differs. */
  editConfiguration(
    target: TalosTarget,
    edit: (present: string) => string,
    options?: TalosCallOptions,
  ): Promise<void>;
}

/** Wraps the calls so that an edit overlaps with no other configuration call to its machine. */
export function withPartialEdits<T extends Calls>(talos: T): T & PartialEdits {
  const pending = new Map<string, Map<Promise<unknown>, "edit" | "apply">>();
  const inTurn = <R>(id: string, kind: "edit" | "apply", run: () => Promise<R>): Promise<R> => {
    const calls = pending.get(id) ?? new Map<Promise<unknown>, "edit" | "apply">();
    const earlier = [...calls].filter(([, other]) => kind === "edit" || other === "edit");
    const call = earlier.length === 0
      ? run()
      : Promise.allSettled(earlier.map(([call]) => call)).then(run);
    pending.set(id, calls.set(call, kind));
    return call.finally(() => {
      calls.delete(call);
      if (calls.size === 0) pending.delete(id);
    });
  };
  const ordered: Pick<Calls, "applyConfiguration"> & PartialEdits = {
    applyConfiguration: (target, config, options) =>
      inTurn(target.machineId, "apply", () => talos.applyConfiguration(target, config, options)),
    editConfiguration: (target, edit, options) =>
      inTurn(target.machineId, "edit", async () => {
        const present = await talos.readConfiguration(target, options) ?? "";
        const wanted = edit(present);
        if (wanted === present) return;
        const data = new TextEncoder().encode(wanted);
        await talos.applyConfiguration(target, data, { ...options, isPartial: true }).catch(
          (error) => {
            // The agent of a bare-metal provider takes no configuration, and installs nothing.
            if (codeOf(error) !== "unimplemented") throw error;
          },
        );
      }),
  };
  return { ...talos, ...ordered };
}
