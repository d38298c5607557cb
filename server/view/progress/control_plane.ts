// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of an etcd restore and of a CA rotation. @module */

import { instantMs } from "../../../lib/cosi/resource.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/recovery_pb.ts";
import {
  SecretRotationSpec_Component as Component,
  SecretRotationSpec_Phase as RotationPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdRecoveryStatus, isRestoring } from "../../../resources/backup/etcd_recovery.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";
import { counted } from "../preview/context.ts";
import {
  MachineRollout_Phase as RecordPhase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { hasHealthyEtcd } from "./membership.ts";
import {
  DONE,
  isControlPlane,
  machineAt,
  type OperationDraft,
  type Position,
  type ProgressFacts,
  reasonOf,
  stepsOf,
  summarize,
} from "./operation.ts";
import { describeRollouts, mergeRecords, positionOfRecord, rolloutsOfKind } from "./records.ts";

const RESTORE_PHASES = [Phase.SAVING, Phase.WIPING, Phase.RESTORING, Phase.JOINING];
const RESTORE_STEPS = stepsOf("Safety copy", "Wiping", "Restoring", "Joining etcd", "Ready");

/** A restore of etcd from a backup, or from the data of one member. */
export function restoreOperation(facts: ProgressFacts): OperationDraft | undefined {
  const run = facts.view(EtcdRecoveryStatus).get(facts.cluster.metadata.id)?.spec;
  if (run === undefined || !isRestoring(run.phase)) return undefined;
  const step = RESTORE_PHASES.indexOf(run.phase);
  const activeIf = (isActive: boolean, text: string): Position =>
    isActive ? { state: "active", step, text } : { state: "waiting", step };
  const machines = [...facts.view(ClusterMachineStatus)].flatMap(([id, member]) => {
    if (!isControlPlane(member)) return [];
    const isStale = run.stale.includes(id);
    const position = run.without.includes(id) && (run.phase === Phase.SAVING || isStale)
      ? { state: "skipped", step: 0, text: "wiped when it reconnects" } as const
      : isStale && id !== run.admitted
      ? activeIf(false, "")
      : [
        activeIf(id === run.source, "saving the current etcd data"),
        activeIf(true, "erasing the etcd data and rebooting"),
        activeIf(id === run.first, "starting etcd from the backup"),
        hasHealthyEtcd(member) ? DONE : activeIf(true, "starting the member"),
      ][step] ?? DONE;
    return machineAt(facts, member, position);
  });
  return {
    kind: "restore",
    title: "Restoring etcd",
    summary: summarize(machines, "restored"),
    steps: RESTORE_STEPS,
    machines,
    startedMs: instantMs(run.started),
    detail: run.snapshot && `From backup ${run.snapshot}`,
  };
}

const ROTATION_PHASES = [RotationPhase.PRE_ROTATE, RotationPhase.ROTATE, RotationPhase.POST_ROTATE];
const ROTATION_STEPS = stepsOf("Trust new CA", "Switch to new CA", "Drop old CA", "Ready");
/** The status of the rotation counts finer steps, so these have no numbers. */
const ROTATION_SUMMARIES = [
  "trusting the new CA",
  "switching to the new CA",
  "dropping the old CA",
];
const ROTATION_TEXTS: Partial<Record<RecordPhase, string>> = {
  [RecordPhase.APPLYING]: "applying the configuration",
  [RecordPhase.VERIFYING]: "waiting for the health gate",
};

/** A rotation of the Talos CA or the Kubernetes CA. All machines take each step together. */
export function rotationOperation(facts: ProgressFacts): OperationDraft | undefined {
  const { cluster, view } = facts;
  const status = view(ClusterSecretsRotationStatus).get(cluster.metadata.id)?.spec;
  const step = ROTATION_PHASES.indexOf(status?.phase ?? RotationPhase.OK);
  if (status === undefined || step < 0) return undefined;
  const rollouts = rolloutsOfKind(facts, Kind.ROTATION).filter(({ isOpen }) => isOpen);
  const records = mergeRecords(rollouts);
  const machines = [...view(ClusterMachineStatus)].map(([id, member]) => {
    const record = records.get(id);
    const turn = member.spec.configUpToDate
      ? "for the whole cluster to finish this step"
      : "for its turn";
    if (record === undefined || record.phase === RecordPhase.QUEUED) {
      return machineAt(facts, member, { state: "waiting", step, text: turn });
    }
    const text = ROTATION_TEXTS[record.phase] ?? reasonOf(facts, id);
    const position = positionOfRecord(facts, id, record, { step, text, failure: text });
    return machineAt(facts, member, position);
  });
  const isTalos = status.component === Component.TALOS_CA;
  return {
    kind: "rotation",
    title: `Rotating the ${isTalos ? "Talos" : "Kubernetes"} CA`,
    summary: `${ROTATION_SUMMARIES[step]} on ${counted(machines)}`,
    steps: ROTATION_STEPS,
    machines,
    detail: status.step,
    ...describeRollouts(facts, rollouts),
  };
}
