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

/**
 * A name that the server has never resolved is no fault: only the machines' DNS may know it. Such
 * names have a check of their own, because their lookups hang on a host that reaches no DNS server.
 */
export function namesChecks(
  state: State & StateView,
  hosts: readonly string[],
  lookup: Lookup,
): [known: SelfCheck, others: SelfCheck] {
  const names = [...new Set(hosts.map((host) => host.toLowerCase()))];
  const isKnown = (name: string): boolean => state.peek(refOf(ResolvedName, name)) !== undefined;
  const resolves = (name: string): Promise<boolean> => lookup(name).then(() => true, () => false);
  const checkKnown = async (): Promise<Verdict> => {
    for (const name of names.filter(isKnown)) {
      if (await resolves(name)) continue;
      const machines = idsOf(listSilentMembers(state));
      return { reason: ServerReason.ServerNameNotResolved(name), machines, blocksJoins: true };
    }
    return "passed";
  };
  const tryOthers = async (): Promise<Verdict> => {
    for (const name of names) {
      if (isKnown(name) || !await resolves(name)) continue;
      // The store's health reports a failure, and the next round tries again.
      await putResource(state, ResolvedName, { id: name, spec: {} }).catch(() => {});
    }
    return "passed";
  };
  return [
    { everyMs: 60_000, rounds: 3, mayBlockJoins: true, run: checkKnown },
    { everyMs: 60_000, rounds: 1, run: tryOthers },
  ];
}
