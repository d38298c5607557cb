// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Asks for a person when an operation of any kind has stopped advancing, like the progress deadline
 * of a Deployment. It only reports: no decision depends on its status.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { momentOf } from "../../../lib/base/listening.ts";
import { about, type Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  many,
  narrowed,
  narrowedMany,
  onDemand,
  one,
  outside,
  quiet,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { type Ref, refOf } from "../../../lib/cosi/resource.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import {
  MachineRolloutStatus,
  ProgressDeadlineStatus,
  Rollout,
} from "../../../resources/rollout/rollout.ts";
import { PodRestartStatus, SecretRotation } from "../../../resources/rotation/rotation.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";
import { planTimers } from "./deadline_plan.ts";
import { WAVES } from "./staged.ts";
import { listUnfinished, type UnfinishedOperation } from "./unfinished.ts";

/** The steps of machines are polled, so that the writes do not grow with a cluster's size. */
const POLL_MS = 15_000;

/** These changes can start an operation. */
const STARTS = {
  rollouts: unread(many(Rollout, LABEL_CLUSTER)),
  nodes: unread(many(MachineSetNode, LABEL_CLUSTER)),
  members: unread(narrowedMany(ClusterMachineStatus, LABEL_CLUSTER, (spec) => spec?.isRemoved)),
  disruptions: unread(narrowedMany(MachineDisruption, LABEL_CLUSTER, (spec) => spec?.purpose)),
  status: unread(narrowed(ClusterStatus, (spec) => [spec?.machines?.requested, spec?.ready])),
  kubernetes: unread(one(KubernetesUpgradeStatus)),
  rotation: unread(narrowed(SecretRotation, (spec) => !spec?.phase && Boolean(spec?.blockers))),
  waves: WAVES,
};

export function progressDeadlineController({ clock }: { readonly clock: Clock }): Controller {
  return defineController({
    name: "rollout.ProgressDeadlineController",
    primary: Cluster,
    inputs: {
      ...STARTS,
      holds: CLUSTER_HOLDS,
      current: quiet(one(ProgressDeadlineStatus)),
      state: onDemand(ClusterMachine, MachineRolloutStatus, DisruptionRequest, PodRestartStatus),
      moment: outside(() => momentOf(clock)),
    },
    output: ProgressDeadlineStatus,
    plansTeardown: true,
    keepsPrimary: false,
    isEager: true,
    plan: (cluster, { state, holds, current, moment }) => {
      const operations = listUnfinished({ cluster, state, holds, nowMs: moment.nowMs });
      if (operations.length === 0) return { kind: "destroy", reason: "no operation is unfinished" };
      const { progressDeadlineMs: deadlineMs, upgradeAttempt = "" } = settingsOf(cluster.metadata);
      const timers = planTimers({
        ...moment,
        operations,
        stored: current?.spec.operations ?? [],
        deadlineMs,
        attempt: `${holds.maintenance?.patchAttempt ?? 0} ${upgradeAttempt}`,
      });
      const late = operations.filter((_, at) => timers[at]?.isExceeded);
      return {
        kind: "write",
        spec: { operations: timers },
        retryAfterMs: POLL_MS,
        ...late.length > 0 && {
          waiting: describeLate(late, deadlineMs),
          blockers: late.flatMap((operation) => requestsOf(operation, cluster.metadata.id)),
        },
      };
    },
  });
}

/** The resources that commands wait on, if they do not follow the cluster's progress. */
function requestsOf({ kind, tasks }: UnfinishedOperation, cluster: string): Ref[] {
  if (kind === "restore") return [refOf(EtcdRecoveryStatus, cluster)];
  if (kind !== "reboot" && kind !== "drain" && kind !== "leave") return [];
  const type = kind === "leave" ? MachineSetNode : DisruptionRequest;
  return tasks.flatMap(({ machine }) => machine ? refOf(type, machine) : []);
}

/** Names the machines that have started, or else the queued ones. */
function describeLate(late: readonly UnfinishedOperation[], deadlineMs: number): Reason {
  const tasks = late.flatMap((operation) => operation.tasks);
  const started = tasks.filter(({ isQueued }) => !isQueued);
  const machines = (started.length > 0 ? started : tasks).flatMap(({ machine }) => machine ?? []);
  return about(
    RolloutReason.ProgressDeadlineExceeded(
      [...new Set(late.map(({ name }) => name))].join(" and "),
      printDuration(deadlineMs / 1000).replace(/(?<=[hm])(?:0m)?0s$/, ""),
      listedNames([...new Set(machines)]),
      late.find(({ cause }) => cause)?.cause,
    ),
    machines,
  );
}
