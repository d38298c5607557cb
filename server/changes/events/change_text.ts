// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Words the changes by clients as events. They are stored once, in the change history, and worded
 * when they are read. A type that this file does not know gets a general sentence.
 *
 * @module
 */

import { create, equals, fromBinary } from "@bufbuild/protobuf";
import { plainLine } from "../../../controllers/fleet/notifications/findings.ts";
import { listedNames, wordsOf } from "../../../lib/base/words.ts";
import type { ResourceType, SpecOf } from "../../../lib/cosi/resource.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type HistoryEvent,
  HistoryEventSchema,
  type PastChange,
  PastChange_ContentSchema,
} from "../../../proto/gen/batuta/history_pb.ts";
import type { RolloutControl } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { EtcdManualBackup } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecovery } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { EtcdDefragmentation } from "../../../resources/cluster/etcd_database.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACE,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { uuidsIn, withHostNames } from "../../../resources/machine/host_names.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
  GlobalPause,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { RiskAcknowledgement } from "../../../resources/risk/risk.ts";
import { RotateKubernetesCA, RotateTalosCA } from "../../../resources/rotation/rotation.ts";

/** Says what a user did, without the user; `undefined` for the general sentence. */
type Phrase = (change: PastChange) => string | false | undefined;

function phrase<T extends ResourceType>(
  type: T,
  describe: (
    before: SpecOf<T> | undefined,
    after: SpecOf<T> | undefined,
    change: PastChange,
  ) => ReturnType<Phrase>,
): readonly [string, Phrase] {
  const specOf = (content: PastChange["before"]) =>
    content && fromBinary(type.schema, content.protoSpec) as SpecOf<T>;
  return [type.type, (change) => describe(specOf(change.before), specOf(change.after), change)];
}

/** The names of the annotations that differ, without their domain. */
function changedSettings({ before, after }: PastChange): string[] {
  const keys = Object.keys({ ...before?.annotations, ...after?.annotations });
  return keys.filter((key) => before?.annotations[key] !== after?.annotations[key])
    .map((key) => key.slice(key.indexOf("/") + 1));
}

const PHRASES: ReadonlyMap<string, Phrase> = new Map([
  phrase(Cluster, (before, after, change) => {
    if (!before || !after) return undefined;
    const settings = changedSettings(change);
    const parts = [
      before.talosVersion !== after.talosVersion &&
      `the Talos version from ${before.talosVersion} to ${after.talosVersion}`,
      before.kubernetesVersion !== after.kubernetesVersion &&
      `the Kubernetes version from ${before.kubernetesVersion} to ${after.kubernetesVersion}`,
      settings.length > 0 && `the cluster's settings (${listedNames(settings)})`,
    ].filter(Boolean);
    return parts.length > 0 && `changed ${parts.join(" and ")}`;
  }),
  phrase(MachineSetNode, (_before, _after, { id, before, after }) => {
    const set = (after ?? before)?.labels[LABEL_MACHINE_SET];
    if (!before) return after && `added ${id} to machine set ${set}`;
    if (!after) return `removed ${id} from machine set ${set}`;
    // No other update without a difference is recorded.
    if (equals(PastChange_ContentSchema, before, after)) return `canceled the removal of ${id}`;
    const [formerly, successor] = [before, after].map((it) => it.annotations[ANNOTATION_REPLACE]);
    if (successor === undefined && formerly !== undefined) {
      return `canceled the replacement of ${id}`;
    }
    if (successor !== formerly) {
      return `requested the replacement of ${id} by ${successor || "a machine of its class"}`;
    }
    const [was, is] = [before, after].map((each) => ANNOTATION_MACHINE_LOCKED in each.annotations);
    return was !== is && `${is ? "locked" : "unlocked"} ${id}`;
  }),
  phrase(DisruptionRequest, (before, after, { id }) => {
    const { purpose } = after ?? before ?? {};
    const [was, is] = [before?.outOfService, after?.outOfService];
    const [namedBefore, named] = [before, after].map((each) =>
      each?.dataDisks.map(({ path }) => path).join()
    );
    if (was && is && named !== namedBefore) {
      return `${named ? "requested" : "canceled"} a wipe of the data disks of ${id}`;
    }
    if (is && !is.isReturning) {
      return `took ${id} out of service${is.powerOff ? ", with a shutdown" : ""}: ${is.reason}`;
    }
    if (is) return `requested the return of ${id} to service`;
    if (was && !after) return `returned ${id} to service`;
    if (purpose === Purpose.DRAIN) return `${after ? "requested" : "ended"} a drain of ${id}`;
    const action = purpose === Purpose.REBOOT ? "a reboot" : "a wipe of the data disks";
    return `${after ? "requested" : "canceled"} ${action} of ${id}`;
  }),
  phrase(ClusterMaintenance, (before, after) => {
    if (after?.pause && !before?.pause) {
      return `paused the cluster${after.pause.reason && `: ${after.pause.reason}`}`;
    }
    if (before?.pause && !after?.pause) return "resumed the cluster";
    // The history has changes of 0.6.0, which stored these decisions here.
    const decision = describeRolloutControls(before?.rollouts, after?.rollouts);
    if (decision !== undefined) return decision;
    const isRetry = (after?.patchAttempt ?? 0) > (before?.patchAttempt ?? 0);
    return isRetry ? "retried the rolled back patches" : "changed the cluster's maintenance rules";
  }),
  phrase(
    ClusterRolloutControl,
    (before, after) => describeRolloutControls(before?.rollouts, after?.rollouts),
  ),
  phrase(
    GlobalPause,
    (_, after) =>
      after?.pause
        ? `paused all clusters${after.pause.reason && `: ${after.pause.reason}`}`
        : "ended the pause of all clusters",
  ),
  phrase(
    EtcdDefragmentation,
    (_, after) => after && `${after.cancel ? "canceled" : "requested"} a defragmentation of etcd`,
  ),
  phrase(EtcdManualBackup, (_, after) => after && "requested an etcd backup"),
  phrase(
    EtcdRecovery,
    (_, after) => after && `${after.dryRun ? "previewed" : "requested"} a restore of etcd`,
  ),
  phrase(RotateTalosCA, (_, after) => after && "requested a rotation of the Talos CA"),
  phrase(RotateKubernetesCA, (_, after) => after && "requested a rotation of the Kubernetes CA"),
  phrase(RiskAcknowledgement, (_, after, { id }) => after && `accepted the risk ${id}`),
]);

function describeRolloutControls(
  before: readonly RolloutControl[] = [],
  after: readonly RolloutControl[] = [],
): string | undefined {
  for (const { rollout, pause, now, acceptedWorkloads } of after) {
    const earlier = before.find((each) => each.rollout === rollout);
    if (pause && !earlier?.pause) {
      return `paused rollout ${rollout}${pause.reason && `: ${pause.reason}`}`;
    }
    if (now && !earlier?.now) return `started rollout ${rollout} outside the maintenance windows`;
    if (!pause && earlier?.pause) return `resumed rollout ${rollout}`;
    const added = acceptedWorkloads.filter((name) => !earlier?.acceptedWorkloads.includes(name));
    if (added.length > 0) {
      return `accepted the downtime of ${added.join(", ")} in rollout ${rollout}`;
    }
  }
  return undefined;
}

/** "ConfigPatches.omni.sidero.dev" becomes "config patch". */
function nounOf(type: string): string {
  const [plural = ""] = type.split(".");
  const singular = plural.replace(/ies$/, "y").replace(/(ch|ss|tus)es$|s$/, "$1");
  return wordsOf(singular.replace(/([A-Z]+)([A-Z][a-z])/g, "$1 $2"));
}

/** The UUID of the one machine that a change is about; empty if there is none. */
export function machineOfChange({ type, id, before, after }: PastChange): string {
  const { labels = {} } = after ?? before ?? {};
  const target = type === ConfigPatch.type
    ? labels[LABEL_MACHINE] ?? labels[LABEL_CLUSTER_MACHINE]
    : undefined;
  return target ?? uuidsIn(id)[0] ?? "";
}

/** The ID of a change's event. */
export function eventIdOf({ number }: PastChange): string {
  return `c${number}`;
}

/** The event of a change that the caller may read. */
export function eventOfChange(
  change: PastChange,
  hostNameOf: (id: string) => string | undefined,
): HistoryEvent {
  const { number, timeMs, actor, verb, type, id, cluster, before, after } = change;
  const machine = machineOfChange(change);
  const subject = id === machine ? `of ${id}` : JSON.stringify(id);
  const action = (before || after) && PHRASES.get(type)?.(change) ||
    `${verb} ${id === machine ? "the " : ""}${nounOf(type)} ${subject}`;
  const named = type === ConfigPatch.type ? action : withHostNames(action, hostNameOf);
  return create(HistoryEventSchema, {
    ...{ timeMs, cluster, machine, actor },
    id: eventIdOf(change),
    kind: "change",
    reason: `Resource${verb.charAt(0).toUpperCase()}${verb.slice(1)}`,
    text: plainLine(`${actor === "" ? "A user" : nameOf(actor)} ${named}`),
    change: number,
  });
}
