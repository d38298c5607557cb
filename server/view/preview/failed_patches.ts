// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the patches that get back a content with which a machine has failed. @module */

import { revisionOfPatch } from "../../../resources/config/patch_versions.ts";
import { patchOfChange } from "../../../controllers/shared/recorded_rollouts.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineRollout_Phase as Phase } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { toPatchSet } from "../../../resources/config/config_rollback.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { clustersOf, type PreviewContext } from "./context.ts";
import type { PredictedRisk } from "./risks.ts";

/** A machine that fails after it has passed may have another fault, so that does not count. */
const FAILED: readonly Phase[] = [Phase.FAILED, Phase.ROLLING_BACK, Phase.ROLLED_BACK];

function revisionOn(state: StateView, machine: string, patch: string): string {
  const patches = peekResource(state, ClusterMachineConfigPatch, machine);
  return revisionOfPatch(patches && toPatchSet(patches), patch);
}

/** Needs the patches that the preview has collected for each machine. */
export async function predictFailedPatches(context: PreviewContext): Promise<PredictedRisk[]> {
  const { before, after } = context;
  const risks: PredictedRisk[] = [];
  for (const [cluster, change] of clustersOf(context, ConfigPatch)) {
    const statuses = listResources(before, MachineRolloutStatus, { [LABEL_CLUSTER]: cluster });
    for (const { metadata: { id }, spec } of statuses) {
      await context.pause();
      // The last attempt with each content counts.
      const attempts = new Map(
        spec.rollouts.filter((record) => record.received && patchOfChange(record.change))
          .map((record) => [`${record.change?.subject} ${record.change?.revision}`, record]),
      );
      for (const [content, record] of attempts) {
        const { subject = "", revision = "" } = record.change ?? {};
        if (revision === "" || !FAILED.includes(record.phase)) continue;
        if (revisionOn(before, id, subject) === revision) continue;
        if (revisionOn(after, id, subject) !== revision) continue;
        const risk = {
          reason: RiskReason.PatchFailedBefore(
            `patch ${subject} has failed with this content before`,
          ),
          advice: "correct the patch",
          isCertain: false,
          change: content,
        };
        risks.push({ risk, machines: [id], cluster, change });
      }
    }
  }
  return risks;
}
