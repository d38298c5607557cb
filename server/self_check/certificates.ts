// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds a listener of the server whose certificate has expired. @module */

import { timeOf } from "../../controllers/fleet/alerts/clusters.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { ServerReason } from "../../resources/reasons/server.ts";
import type { SelfCheck, Verdict } from "./rounds.ts";
import { idsOf, listSilentMembers } from "./silence.ts";

/** The certificate of one port. */
export interface PortCertificate {
  readonly port: number;
  readonly isForMachines: boolean;
  /** NaN if its file is unreadable. */
  readonly expiresMs: number;
}

/** Reports the join port first. The rounds leave the built-in CA time to renew its certificate. */
export function certificatesCheck(
  state: StateView,
  list: () => readonly PortCertificate[],
  nowMs: () => number,
): SelfCheck {
  const run = (): Verdict => {
    const expired = list().filter(({ expiresMs }) => expiresMs < nowMs());
    const first = expired.find(({ isForMachines }) => isForMachines) ?? expired[0];
    if (first === undefined) return "passed";
    return {
      reason: ServerReason.ServerCertificateExpired(first.port, timeOf(first.expiresMs)),
      machines: first.isForMachines ? idsOf(listSilentMembers(state)) : [],
      blocksJoins: first.isForMachines,
    };
  };
  return { everyMs: 60_000, rounds: 3, mayBlockJoins: true, run };
}
