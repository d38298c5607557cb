// SPDX-License-Identifier: AGPL-3.0-or-later

/** The lasting problems of machines, as findings. @module */

import { codesOf } from "../../../lib/base/reason.ts";
import { instantMs, refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineProblems, MachineVarUsage } from "../../../resources/machine/machine_problems.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import type { Row } from "../fleet/row.ts";
import type { Explanation, Finding } from "./explanation.ts";
import type { MachineProblem } from "../../../proto/gen/batuta/incident_pb.ts";

/** These say why a machine is not ready, and have better advice than a reboot or a replacement. */
const CAUSES_OF_UNREADINESS = codesOf(
  LastingReason.EtcdPeerAddressChanged,
  LastingReason.BootWaitsForService,
  LastingReason.MachineKeepsRestarting,
  LastingReason.NodePressure,
  LastingReason.VolumeFailed,
);
/** From this use of /var on, etcd and the kubelet fail for lack of space. */
const FULL_PERCENT = 98;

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
    const explainsUnreadiness = causesUnreadiness(state, code, machine.id);
    const reason = storedReason(code, general);
    return { reason, general, machine, cluster, sinceMs, explainsUnreadiness };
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

/** A machine works with a half-full disk, and with the version that it was adopted with. */
function causesUnreadiness(state: StateView, code: string, id: string): boolean {
  if (code === LastingReason.VarFillingUp.code) {
    return (peekResource(state, MachineVarUsage, id)?.spec.usedPercent ?? 0) >= FULL_PERCENT;
  }
  if (code === LastingReason.TalosVersionDiffers.code) {
    return Boolean(peekResource(state, MachineUpgrade, id)?.spec.externalVersion);
  }
  return CAUSES_OF_UNREADINESS.has(code);
}
