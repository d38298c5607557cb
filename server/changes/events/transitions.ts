// SPDX-License-Identifier: AGPL-3.0-or-later

/** The rules for the events of clusters and their machines. @module */

import { isDeepStrictEqual } from "node:util";
import { describeLastChange } from "../../../controllers/config/last_change.ts";
import { instantMs, refOf, type Resource, type ResourceType } from "../../../lib/cosi/resource.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type HealthGateFailureSpec,
  LateFailure_Verdict as Verdict,
} from "../../../proto/gen/batuta/incident_pb.ts";
import { EtcdRecoveryStatusSpec_Phase as Recovery } from "../../../proto/gen/batuta/recovery_pb.ts";
import { MachineUpgradeSpec_Standing as Upgrade } from "../../../proto/gen/batuta/upgrade_pb.ts";
import {
  ClusterMachineStatusSpec_Stage as Stage,
  EtcdBackupStatusSpec_Status as Backup,
  SecretRotationSpec_Component as Component,
} from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdBackupStatus } from "../../../resources/backup/etcd_backups.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { ServerBackupStatus } from "../../../resources/backup/server_backup.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { EtcdDefragmentationStatus } from "../../../resources/cluster/etcd_database.ts";
import {
  ConfigRollback,
  heldPatches,
  listRollbacks,
} from "../../../resources/config/config_rollback.ts";
import { errorOf, HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { ANNOTATION_WAS_READY } from "../../../resources/labels.ts";
import { type Claimant, hardwareUuidOf } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";
import { aboutPatches } from "./draft.ts";
import { type Rule, rule, say } from "./rule.ts";

/** The errors of a failed change, and the end of the failing component's log. */
function evidenceOf({ detail, errorLine, log }: HealthGateFailureSpec): string[] {
  return [detail, errorLine, ...log.slice(-8)];
}

function causeOf(failure: HealthGateFailureSpec): string {
  return [failure.summary, errorOf(failure)].filter(Boolean).join(": ");
}

function hasBeenReady(resource: Resource<ResourceType> | undefined): boolean {
  return resource?.metadata.annotations[ANNOTATION_WAS_READY] !== undefined;
}

function describeClaimant(id: string, { uuid, address, isCopy }: Claimant): string {
  return isCopy
    ? `Refused a second machine at ${address}, which runs a copy of the disk of ${id}`
    : `Refused a machine at ${address}, which has the node token of ${id} and the UUID ${uuid}`;
}

const DRAINED_FOR: Readonly<Partial<Record<Purpose, string>>> = {
  [Purpose.REMOVAL]: " for its removal",
  [Purpose.REPAIR]: " for its repair",
  [Purpose.UPGRADE]: " for an upgrade",
  [Purpose.CONFIG]: " for a configuration change",
  [Purpose.REBOOT]: " for a reboot",
  [Purpose.CANARY]: " to test a configuration change",
};

const REPAIR_STEPS: Readonly<Record<string, string>> = {
  reboot: "reboots",
  replace: "replaces",
  replaced: "has replaced",
  unreachable: "cannot reach",
  "given up": "has given up",
  recovered: "has recovered",
  ended: "has ended for",
};

const STAGES: Readonly<Partial<Record<Stage, readonly [reason: string, verb: string]>>> = {
  [Stage.REBOOTING]: ["MachineRebooting", "is rebooting"],
  [Stage.SHUTTING_DOWN]: ["MachineShuttingDown", "is shutting down"],
};

/** A state that needs a person needs none: it is in the list of problems. */
export const CLUSTER_RULES: readonly Rule[] = [
  rule(ClusterStatus, "cluster", ({ before, after, id }) => [
    !hasBeenReady(before) && hasBeenReady(after) &&
    say("rollout", "ClusterCreated", `Cluster ${id} is ready for the first time`),
    !after && say("rollout", "ClusterDeleted", `The deletion of cluster ${id} finished`),
  ]),

  rule(ClusterMachineStatus, "machine", ({ before, after, id }) => {
    const stage = before && after && before.spec.stage !== after.spec.stage &&
      STAGES[after.spec.stage];
    return [
      !hasBeenReady(before) && hasBeenReady(after) &&
      say("machine", "MachineAdded", `${id} joined the cluster and is ready`),
      stage && say("machine", stage[0], `${id} ${stage[1]}`),
      // A wiped machine has lost its host name.
      !after && say("machine", "MachineRemoved", `${before?.spec.hostname || id} left the cluster`),
    ];
  }),

  rule(Link, "machine", ({ before, after, id }) => {
    if (!before || !after) return [];
    const known = before.spec.claimants;
    // The refusal of a claimant with the member's own UUID is a problem of this cluster already.
    const added = after.spec.claimants.filter(({ uuid, isCopy }) =>
      uuid !== id && !known.some((each) => each.uuid === uuid && each.isCopy === isCopy)
    );
    const uuid = hardwareUuidOf(after.metadata);
    const hardware = uuid === id ? "with its first UUID again" : `with the UUID ${uuid}`;
    return [
      ...added.map((claimant) =>
        say("problem", "IdentityClaimed", describeClaimant(id, claimant), { isFailure: true })
      ),
      uuid !== hardwareUuidOf(before.metadata) &&
      say("machine", "MachineReadmitted", `${id} was readmitted ${hardware}`),
    ];
  }),

  rule(ClusterMachineConfigStatus, "machine", ({ before, after, id, state }) => {
    if (!before || !after) return [];
    const { lastChange, gate } = after.spec;
    const timeMs = instantMs(lastChange?.time);
    const isChanged = lastChange && timeMs !== instantMs(before.spec.lastChange?.time);
    const rollback = peekResource(state, ConfigRollback, id);
    const isUndone = rollback?.spec.restored !== undefined &&
      lastChange?.sha256 !== rollback.spec.failure?.configSha256;
    const text = `${id} got ${isUndone ? "its earlier configuration back" : "a new configuration"}`;
    const keys = isChanged && /\(.*\)$/.exec(describeLastChange(after))?.[0];
    return [
      isChanged && say(isUndone ? "rollback" : "rollout", "ConfigurationApplied", text, {
        timeMs,
        ...keys && { operatorText: `${text} ${keys}` },
      }),
      before.spec.gate === GateState.PENDING && gate === GateState.NONE && !isUndone &&
      after.spec.removal === undefined && after.spec.lastConfigError === "" &&
      say("rollout", "HealthGatePassed", `${id} passed the health gate`),
    ];
  }),

  rule(HealthGateFailure, "machine", ({ before, after, id }) => {
    const failure = after?.spec;
    if (!failure?.configSha256 || failure.configSha256 === before?.spec.configSha256) return [];
    const text = `${id} failed the health gate: ${causeOf(failure)}`;
    const more = { isFailure: true, evidence: evidenceOf(failure) };
    return [say("rollout", "HealthGateFailed", text, more)];
  }),

  rule(ConfigRollback, "machine", ({ before, after, id }) => {
    const { failure, restored, isComplete, isLate } = after?.spec ?? {};
    if (!after || !failure || !restored) return [];
    const known = listRollbacks(before?.spec).find((each) =>
      isDeepStrictEqual(each.failed, after.spec.failed)
    );
    const isNew = known?.restored === undefined;
    const when = isLate ? ", after it had passed the health gate" : "";
    return [
      isNew && {
        kind: "rollback",
        reason: "PatchRolledBack",
        ...aboutPatches(
          heldPatches(after.spec),
          (patches) => `Rolled back ${patches} on ${id}${when}: ${causeOf(failure)}`,
        ),
        isFailure: true,
        evidence: evidenceOf(failure),
      },
      isComplete && (isNew || !known.isComplete) &&
      say("rollback", "RollbackFinished", `${id} is healthy again after the rollback`),
    ];
  }),

  rule(RolloutWatch, "cluster", ({ before, after }) => {
    const known = before?.spec.failures ?? [];
    const added = (after?.spec.failures ?? []).filter(({ machine, verdict }) =>
      !known.some((each) => each.machine === machine && each.verdict === verdict)
    );
    return added.map(({ machine, verdict }) => {
      const text = verdict === Verdict.CONFIRMED
        ? `A component of ${machine} has failed after the health gate, so its change is to be rolled back`
        : `A check of ${machine} has failed after the health gate; its change is a suspect, and stays`;
      return say("rollback", "LateFailure", text, { machine });
    });
  }),

  rule(MachineUpgrade, "machine", ({ before, after, id }) => {
    if (!before || !after || before.spec.standing === after.spec.standing) return [];
    const { standing, installed, target } = after.spec;
    return [
      standing === Upgrade.UPGRADING &&
      say("rollout", "MachineUpgrading", `${id} is upgrading to Talos ${target?.version}`),
      before.spec.standing === Upgrade.UPGRADING && standing === Upgrade.CURRENT &&
      say("rollout", "MachineUpgraded", `${id} runs Talos ${installed?.version}`),
    ];
  }),

  rule(ClusterSecretsRotationStatus, "cluster", ({ before, after }) => {
    const [wasRunning, isRunning] = [Boolean(before?.spec.phase), Boolean(after?.spec.phase)];
    if (!after || wasRunning === isRunning) return [];
    const isTalos = (isRunning ? after : before)?.spec.component === Component.TALOS_CA;
    const rotation = `The rotation of the ${isTalos ? "Talos" : "Kubernetes"} CA`;
    return [
      isRunning
        ? say("rollout", "RotationStarted", `${rotation} started`)
        : say("rollout", "RotationFinished", `${rotation} finished`),
    ];
  }),

  rule(MachineDisruption, "machine", ({ before, after, id, state }) => {
    const [wasCordoned, isCordoned] = [before, after].map((each) =>
      each?.spec.cordoned && !each.spec.isUncordonedEarly
    );
    const isMember = state.peek(refOf(ClusterMachineStatus, id)) !== undefined;
    return [
      after?.spec.isDrained && !before?.spec.isDrained && !after.spec.hadNoNode &&
      say("drain", "MachineDrained", `Drained ${id}${DRAINED_FOR[after.spec.purpose] ?? ""}`),
      wasCordoned && !isCordoned && isMember &&
      before?.spec.purpose !== Purpose.REMOVAL &&
      say("drain", "MachineUncordoned", `Uncordoned ${id}`),
    ];
  }),

  rule(ClusterRepairStatus, "cluster", ({ before, after }) => {
    const keyOf = (step: NonNullable<typeof after>["spec"]["events"][number]): string =>
      `${instantMs(step.time)} ${step.machine} ${step.what}`;
    const known = new Set(before?.spec.events.map(keyOf));
    return (after?.spec.events ?? []).filter((step) => !known.has(keyOf(step))).map((step) => {
      const { machine, what, reason } = step;
      const text = `Auto-repair ${REPAIR_STEPS[what] ?? what} ${machine}: ${reason}`;
      const isFailure = !["recovered", "replaced", "ended"].includes(what);
      return say("repair", "MachineRepair", text, { machine, isFailure });
    });
  }),

  rule(EtcdDefragmentationStatus, "cluster", ({ before, after }) => {
    if (!after || instantMs(after.spec.finished) === instantMs(before?.spec.finished)) return [];
    const { error, hasDisarmed } = after.spec;
    const text = error === ""
      ? `Defragmented etcd${hasDisarmed ? ", and disarmed its alarm NOSPACE" : ""}`
      : `The defragmentation of etcd ended early: ${error}`;
    return [say("repair", "DefragmentationEnded", text, { isFailure: error !== "" })];
  }),

  rule(EtcdBackupStatus, "cluster", ({ before, after }) => [
    // A new backup location has a last backup too.
    after?.spec.status === Backup.Ok && before?.spec.location === after.spec.location &&
    instantMs(after.spec.lastBackupTime) > instantMs(before.spec.lastBackupTime) &&
    say("backup", "BackupFinished", "Backed up etcd"),
  ]),

  rule(ServerBackupStatus, "server", ({ before, after }) => [
    before?.spec.isRunning && after && after.spec.lastBackup !== before.spec.lastBackup &&
    say("backup", "ServerBackupFinished", `Backed up the server to ${after.spec.lastBackup}`, {
      role: permissionsOf(ServerBackupStatus).read,
    }),
  ]),

  rule(EtcdRecoveryStatus, "cluster", ({ before, after }) => {
    if (after === undefined || after.spec.phase === Recovery.NONE) return [];
    const { phase, started, snapshot, source, reason } = after.spec;
    const isNew = instantMs(started) !== instantMs(before?.spec.started);
    const isStep = isNew || phase !== before?.spec.phase;
    const from = snapshot === "" ? `the data of ${source}` : `the backup ${snapshot}`;
    return [
      isNew && say("restore", "RestoreStarted", `The restore of etcd from ${from} started`),
      isStep && phase === Recovery.DONE &&
      say("restore", "RestoreFinished", `Restored etcd from ${from}`),
      isStep && phase === Recovery.ABANDONED &&
      say("restore", "RestoreAbandoned", `The restore of etcd was abandoned: ${reason}`, {
        isFailure: true,
      }),
    ];
  }),
];
