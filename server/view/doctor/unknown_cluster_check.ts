// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines that a restored server can neither use nor wipe. @module */

import { listedNames } from "../../../lib/base/words.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { MachineRestoreCheckSpec_Answer as Answer } from "../../../proto/gen/batuta/durability_pb.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { type DoctorFacts, type Finding, findingOf } from "./finding.ts";

/** One finding with all such machines. The check of a cluster reports those that it lists. */
export function checkUnknownClusters({ state }: DoctorFacts): Finding[] {
  const machines = listResources(state, MachineRestoreCheck)
    .filter(({ spec }) =>
      spec.answer === Answer.UNKNOWN_CLUSTER ||
      spec.answer === Answer.MEMBER && !peekResource(state, Cluster, spec.cluster)
    )
    .map(({ metadata }) => metadata.id).filter((id) => !peekResource(state, MachineSetNode, id));
  if (machines.length === 0) return [];
  const message = "machines have the data and keys of a cluster that this server does not know: " +
    listedNames(machines);
  return [findingOf(DoctorReason.MachineInUnknownCluster(message), {})];
}
