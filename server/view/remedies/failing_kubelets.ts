// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a kubelet whose failure is more than a crash that a reboot ends. @module */

import { sh } from "../../../lib/base/shell.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";
import { manualRemedy, NO_LOSS, type Remedy } from "../../../resources/reasons/remedy.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { isConnected, type Row } from "../fleet/row.ts";
import { undoByKeys, undoSuspects } from "./changes.ts";
import { namesOf, type Situation } from "./situation.ts";
import { findLastSharedPatch } from "./suspect_changes.ts";

/** A patch that a machine has survived for this long is no likely cause of its failure. */
const PATCH_EFFECT_MS = 24 * 3_600_000;

/** The machines whose diagnosis names the kubelet. */
export function listFailingKubelets({ reader, machines }: Situation): Row[] {
  return machines.filter((machine) =>
    isConnected(machine) &&
    peekResource(reader, MachineDiagnosis, machine.id)?.spec.component === "kubelet"
  );
}

/** For a kubelet that fails on several machines, or has not started in a whole boot. */
export function fixKubelets(situation: Situation): Remedy[] {
  const { reader } = situation;
  const failing = listFailingKubelets(situation);
  const statuses = failing.map(({ id }) => peekResource(reader, ClusterMachineStatus, id)?.spec);
  const booted = failing.filter((_, at) => statuses[at]?.stage === Stage.BOOTING);
  const first = booted[0] ?? (failing.length > 1 ? failing[0] : undefined);
  if (first === undefined || undoSuspects(situation).length > 0) return [];
  const evidence = booted.length > 0
    ? `It has not started since ${namesOf(...booted)} booted, so a reboot is unlikely to help.`
    : `It fails on ${namesOf(...failing)}, which suggests a common cause.`;
  const command = sh`batuta ctl machine logs ${first.id} kubelet`;
  const patch = findLastSharedPatch(reader, failing.map(({ id }) => id));
  const ageMs = Math.min(...statuses.map((spec) => instantMs(spec?.unreadySince))) -
    instantMs(patch?.received);
  const undos = patch !== undefined && ageMs >= 0 && ageMs < PATCH_EFFECT_MS
    ? undoByKeys(situation, [keyOfChange(patch.change)])
    : [];
  if (undos.length === 0) {
    const description = `Fix the error in the log of kubelet. ${evidence}`;
    return [{ ...manualRemedy(description, "manual", NO_LOSS, failing), command }];
  }
  return undos.map((undo) => ({
    ...undo,
    description: `${undo.description} That was the last change before the kubelet failed. ` +
      `${evidence} To confirm the cause, run \`${command}\`.`,
  }));
}
