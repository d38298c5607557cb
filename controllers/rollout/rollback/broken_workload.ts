// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the patches that the drain rule has shown to break a workload on a machine. @module */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Found } from "../../../lib/cosi/inputs.ts";
import {
  HealthGateFailureSpec_Evidence as Evidence,
  HealthGateFailureSpecSchema,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { changedPatches, toPatchSet } from "../../../resources/config/config_rollback.ts";
import { lastPatchChange, revisionOfPatch } from "../../../resources/config/patch_versions.ts";
import type { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { rolloutChange } from "../records/desired_changes.ts";
import { listCausedByChange } from "../records/broken_workloads.ts";
import type { FailedChange, LateFacts } from "./late_rollback.ts";

/** The state of one machine. */
export interface BrokenWorkloadFacts extends LateFacts {
  readonly drains?: Found<typeof ClusterDrainStatus>;
}

/** The machine's last change, if it is the one that was compared, and was neither edited nor retried. */
export function findBreakingChange(
  id: string,
  facts: BrokenWorkloadFacts,
): FailedChange | undefined {
  const { drains, applied, desired, status, maintenance } = facts;
  const found = listCausedByChange(drains?.spec).find(({ failure }) => failure.machine === id);
  const change = found && lastPatchChange(applied?.spec);
  if (!found || !change || !desired || !status) return undefined;
  const { clusterMachineConfigSha256: configSha256, lastChange } = status.spec;
  const { keys, patchAttempt } = found.rollout;
  const patches = changedPatches(change.before, change.after);
  const isCompared = patches.some((patch) =>
    keys.includes(
      keyOfChange(rolloutChange(Kind.PATCH, revisionOfPatch(change.after, patch), patch)),
    )
  );
  const isEdited = changedPatches(change.after, toPatchSet(desired)).some((patch) =>
    patches.includes(patch)
  );
  const isCurrent = applied?.spec.configSha256 === configSha256 &&
    patchAttempt === (maintenance?.spec.patchAttempt ?? 0);
  if (!isCompared || isEdited || !isCurrent) return undefined;
  const failure = create(HealthGateFailureSpecSchema, {
    configSha256,
    evidence: Evidence.OUTCOME,
    summary: found.failure.message,
    since: lastChange?.time,
    detected: timestampFromMs(Math.floor(found.failure.sinceMs)),
  });
  return { ...change, failure };
}
