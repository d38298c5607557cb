// SPDX-License-Identifier: AGPL-3.0-or-later

/** Resolves the DNS names by which machines reach the server. @module */

import { refOf } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { putResource, type StateView } from "../../lib/cosi/typed.ts";
import { ServerReason } from "../../resources/reasons/server.ts";
import { ResolvedName } from "../../resources/system/server.ts";
import type { SelfCheck, Verdict } from "./rounds.ts";
import { idsOf, listSilentMembers } from "./silence.ts";

/** Rejects if the name has no address. */
export type Lookup = (name: string) => Promise<unknown>;

/** A name that the server has never resolved is no fault: only the machines' DNS may know it. */
export function namesCheck(
  state: State & StateView,
  hosts: readonly string[],
  lookup: Lookup,
): SelfCheck {
  const names = new Set(hosts.map((host) => host.toLowerCase()));
  const run = async (): Promise<Verdict> => {
    for (const name of names) {
      const isKnown = state.peek(refOf(ResolvedName, name)) !== undefined;
      const resolves = await lookup(name).then(() => true, () => false);
      if (isKnown && !resolves) {
        const machines = idsOf(listSilentMembers(state));
        return { reason: ServerReason.ServerNameNotResolved(name), machines, blocksJoins: true };
      }
      if (isKnown || !resolves) continue;
      // The store's health reports a failure, and the next round tries again.
      await putResource(state, ResolvedName, { id: name, spec: {} }).catch(() => {});
    }
    return "passed";
  };
  return { everyMs: 60_000, rounds: 3, run };
}
