// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the RestoreCheck of a cluster, and the pause that belongs to it. @module */

import { clone, create, equals } from "@bufbuild/protobuf";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import { sh } from "../../lib/base/shell.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  createResource,
  peekResource,
  putResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import {
  type RestoreCheckSpec,
  RestoredNamesSchema,
} from "../../proto/gen/batuta/durability_pb.ts";
import type { MaintenancePause } from "../../proto/gen/batuta/maintenance_pb.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import type { Difference } from "./newer_versions.ts";

const withLock = createKeyedLock<StateCore>();

type Pause = Pick<MaintenancePause, "reason" | "isAutomatic">;

/** The pause that a check sets and ends by itself. */
export function ownPause(cluster: string, hasDifferences: boolean): Pause {
  const finding = hasDifferences ? "machines differ from it" : "its machines are being read";
  const command = sh`batuta ctl get restorechecks ${cluster} -o yaml`;
  const reason = `the server state was restored from a backup and ${finding}; see "${command}"`;
  return { reason, isAutomatic: true };
}

/** Pauses the cluster, or resumes it if `pause` is absent. */
export async function setPause(
  state: StateCore,
  id: string,
  pause: Pause | undefined,
): Promise<void> {
  const stored = peekResource(state, ClusterMaintenance, id);
  const { pause: _, $typeName: __, ...others } = stored?.spec ?? {};
  const spec = pause === undefined ? others : { ...others, pause };
  if (stored === undefined) await createResource(state, ClusterMaintenance, id, { spec });
  else await replaceResource(state, ClusterMaintenance, stored, { spec });
}

/** Changes a check. A missing one is created, without a pause. */
export function editCheck(
  state: StateCore,
  id: string,
  edit: (spec: RestoreCheckSpec) => void,
): Promise<RestoreCheckSpec> {
  return withLock(state, async () => {
    const stored = peekResource(state, RestoreCheck, id)?.spec;
    const spec = stored
      ? clone(RestoreCheck.schema, stored)
      : create(RestoreCheck.schema, { isResumed: true });
    spec.cluster = id;
    spec.etcdMembers ??= create(RestoredNamesSchema);
    // A Node that was joined by hand before the backup is no difference.
    spec.nodes ??= create(RestoredNamesSchema, {
      known: peekResource(state, KubernetesStatus, id)?.spec.nodes.map(({ nodename }) =>
        nodename
      ) ?? [],
    });
    edit(spec);
    if (!stored || !equals(RestoreCheck.schema, stored, spec)) {
      await putResource(state, RestoreCheck, { id, spec });
    }
    return spec;
  });
}

/** Pauses a cluster until these machines have been compared with the state. */
export async function pauseForCheck(
  state: StateCore,
  id: string,
  machines: readonly string[],
  nowMs: number,
): Promise<void> {
  const maintenance = peekResource(state, ClusterMaintenance, id)?.spec;
  const earlier = findHold({ maintenance }, "request", { nowMs })?.kind === "pause"
    ? maintenance?.pause
    : undefined;
  const ownsPause = earlier?.isAutomatic ?? true;
  // A user's pause keeps its reason, but loses its end time and its exceptions.
  const userPause = {
    reason: earlier?.reason ?? "",
    author: earlier?.author ?? "",
    isAutomatic: false,
  };
  await setPause(state, id, ownsPause ? ownPause(id, false) : userPause);
  await editCheck(state, id, (spec) => {
    // A resume has accepted the earlier differences.
    if (earlier === undefined || spec.isResumed) spec.differences = [...spec.unresolved];
    spec.pending = [...new Set([...spec.pending, ...machines])];
    spec.ownsPause = ownsPause;
    spec.isResumed = false;
  });
}

/** Saves the messages first: once the state is corrected, a difference is undetectable. */
export async function recordDifferences(
  state: StateCore,
  id: string,
  differences: readonly Difference[],
): Promise<void> {
  if (differences.length === 0) return;
  const all = differences.map(({ text }) => text);
  await editCheck(state, id, (spec) => {
    spec.differences = [...new Set([...spec.differences, ...all])];
  });
  for (const { record } of differences) await record?.();
}

/** A user has confirmed the cordon of a machine, or lifted it. */
export async function forgetCordon(state: StateCore, id: string, machine: string): Promise<void> {
  if (!peekResource(state, RestoreCheck, id)?.spec.cordoned.includes(machine)) return;
  await editCheck(state, id, (spec) => {
    spec.cordoned = spec.cordoned.filter((each) => each !== machine);
  });
}
