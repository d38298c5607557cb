// SPDX-License-Identifier: AGPL-3.0-or-later

/** The lasting problems of machines, as findings. @module */

import { instantMs, refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import type { Row } from "../fleet/row.ts";
import type { Explanation, Finding } from "./explanation.ts";
import type { MachineProblem } from "../../../proto/gen/batuta/incident_pb.ts";

/** These say why a machine is not ready, and have better advice than a reboot or a replacement. */
const CAUSES_OF_UNREADINESS: ReadonlySet<string> = new Set([
  LastingReason.EtcdPeerAddressChanged.code,
  LastingReason.BootWaitsForService.code,
]);
const UNREADINESS: ReadonlySet<string> = new Set([
  MachineReason.MachineNotReady.code,
  MachineReason.MachineUnhealthy.code,
]);

/** The UUIDs of the machines that may have lasting problems, in one cluster or in all. */
export function listAffected(state: StateView, cluster?: string): string[] {
  const labels = cluster === undefined ? undefined : { [LABEL_CLUSTER]: cluster };
  return listResources(state, MachineProblems, labels).map(({ metadata }) => metadata.id);
}

/** The problems to report. A machine that is disconnected has a more urgent one. */
export function lastingProblems(
  state: StateView,
  { id, cluster, flags = 0 }: Pick<Row, "id" | "cluster"> & { readonly flags: number | undefined },
): MachineProblem[] {
  const stored = flags & MachineFlag.CONNECTED
    ? peekResource(state, MachineProblems, id)
    : undefined;
  if (stored?.metadata.labels[LABEL_CLUSTER] !== cluster) return [];
  return stored.spec.problems.filter(({ isLasting }) => isLasting);
}

/** One finding for each code. */
export function lastingFindings(state: StateView, machine: Row | undefined): Finding[] {
  if (machine === undefined) return [];
  const [{ cluster }, lasting] = [machine, lastingProblems(state, machine)];
  return [...Map.groupBy(lasting, ({ code }) => code)].map(([code, same]) => {
    const general = same.map(({ message }) => message).join("; ");
    const sinceMs = Math.min(...same.map(({ since }) => instantMs(since)));
    return { reason: storedReason(code, general), general, machine, cluster, sinceMs };
  });
}

/** The same findings, as statements of an explanation. */
export function explainLasting(state: StateView, machine: Row | undefined): Explanation[] {
  return lastingFindings(state, machine).map((finding) => ({
    text: `machine "${machine?.name || machine?.id}": ${finding.reason.message}`,
    ref: refOf(MachineStatus, machine?.id ?? ""),
    because: [],
    finding,
  }));
}

/** Leaves out that a machine is not ready, if a lasting problem says why. */
export function withoutSymptoms<F extends Finding>(all: readonly F[]): F[] {
  const explained = new Set(
    all.filter(({ reason }) => CAUSES_OF_UNREADINESS.has(reason.code)).map((one) =>
      one.machine?.id
    ),
  );
  return all.filter(({ reason, machine }) =>
    !UNREADINESS.has(reason.code) || !explained.has(machine?.id)
  );
}
