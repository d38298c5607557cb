// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What the verdict of a RolloutWatch means for one machine that has passed its health gate.
 *
 * A late rollback is an ordinary change. It waives no guard, and is only proposed if it needs a
 * reboot.
 *
 * @module
 */

import { type Found, partitioned } from "../../../lib/cosi/inputs.ts";
import {
  type HealthGateFailureSpec,
  LateFailure_Verdict as Verdict,
} from "../../../proto/gen/batuta/incident_pb.ts";
import type { AppliedPatches } from "../../../resources/config/config_rollback.ts";
import type {
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  isRetried,
  lastPatchChange,
  type PatchChange,
  sharesVersion,
  versionsOfChange,
} from "../../../resources/config/patch_versions.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  needsCanaryReboot,
  needsExplicitReboot,
  needsRebootByServer,
  type SettingChange,
} from "../../../talos/config/effects/settings.ts";

/** The input for the watch of a machine's cluster. Only its own verdict triggers a reconcile. */
export const LATE_VERDICT = partitioned(RolloutWatch, LABEL_CLUSTER, (spec) => ({
  own: spec?.failures.map(({ machine, verdict, decided }) =>
    [machine, [verdict, decided]] as const
  ) ?? [],
}));

/** The state of one machine. */
export interface LateFacts {
  readonly watch?: Found<typeof RolloutWatch>;
  /** Absent until the machine is configured. */
  readonly applied: Found<typeof AppliedPatches>;
  readonly desired: Found<typeof ClusterMachineConfigPatch>;
  readonly status: Found<typeof ClusterMachineConfigStatus>;
  readonly maintenance: Found<typeof ClusterMaintenance>;
}

/** A change of patches that has failed. */
export interface FailedChange extends PatchChange {
  readonly failure: HealthGateFailureSpec;
}

/** The change of a machine that the watch blames. A user may have edited its patches since. */
export function findLateFailure(id: string, facts: LateFacts): FailedChange | undefined {
  const { watch, applied, desired, status, maintenance } = facts;
  const late = watch?.spec.failures.find(({ machine, verdict }) =>
    machine === id && verdict === Verdict.CONFIRMED
  );
  if (!late?.failure || !desired || !status || isRetried(late, maintenance?.spec)) return undefined;
  const { clusterMachineConfigSha256: configSha256, lastChange } = status.spec;
  const change = lastPatchChange(applied?.spec);
  if (!change || applied?.spec.configSha256 !== configSha256) return undefined;
  if (!sharesVersion(versionsOfChange(change), late.changes)) return undefined;
  return { ...change, failure: { ...late.failure, configSha256, since: lastChange?.time } };
}

/** Whether these changes may reboot a machine, also as the canary of the rollback. */
export function mayReboot(
  changes: readonly SettingChange[],
  talosVersion: string,
  hasCanaryReboots: boolean,
): boolean {
  return needsRebootByServer(changes, talosVersion) ||
    changes.some((change) =>
      change.effect.reboot !== undefined && !needsExplicitReboot(talosVersion) ||
      hasCanaryReboots && needsCanaryReboot(change, talosVersion)
    );
}
