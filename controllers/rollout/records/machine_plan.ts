// SPDX-License-Identifier: AGPL-3.0-or-later

/** Records the phase of one machine in each of its rollouts. @module */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Plan } from "../../../lib/cosi/plan.ts";
import {
  diffDesired,
  listDesired,
  listDesiredBefore,
  type NewChange,
  partOf,
} from "./desired_changes.ts";
import { availabilityOf, type RECORD_INPUTS, type RecordFacts } from "./record_facts.ts";
import {
  isDone,
  isFailing,
  isUnfinished,
  keyOfChange,
  operationOf,
} from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  MachineRolloutSchema,
  MachineRolloutStatusSpec_Availability as Availability,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { advanceConfig, findOtherConfigChange } from "./config_progress.ts";
import { listBreakingKeys } from "./broken_workloads.ts";
import { attributeFailure } from "./health.ts";
import { advanceReboot, findRebootRequest } from "./reboot_progress.ts";
import { advanceUpgrade, findImageChange } from "./upgrade_progress.ts";
import type { FactsOf } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";

/** The records that a machine keeps of superseded changes and removed patches. */
const MAX_OBSOLETE = 20;

/** Adds a record for each new change, and moves every record to its present phase. */
export function planMachineRollouts(
  machine: Resource<typeof ClusterMachine>,
  inputs: FactsOf<typeof RECORD_INPUTS> & { readonly nowMs: number },
): Plan<typeof MachineRolloutStatus> {
  const { cluster, config, status, current } = inputs;
  if (
    cluster?.metadata.phase !== "running" || !config || !status?.spec.clusterMachineConfigSha256
  ) {
    return { kind: "destroy", reason: "the machine does not run in a cluster" };
  }
  const facts: RecordFacts = {
    ...inputs,
    machine,
    cluster,
    config,
    status,
    now: timestampFromMs(inputs.nowMs),
  };
  const desired = listDesired(facts);
  const changes = diffDesired(current?.spec.desired ?? listDesiredBefore(desired, facts), desired);
  let records = advanceAll(addRecords(current?.spec.rollouts ?? [], changes, facts), facts);
  const requested = [findOtherConfigChange, findImageChange, findRebootRequest].flatMap((find) =>
    find(records, facts) ?? []
  );
  if (requested.length > 0) records = advanceAll(addRecords(records, requested, facts), facts);
  const surplus = new Set(records.filter(isObsolete).slice(0, -MAX_OBSOLETE));
  return {
    kind: "write",
    labels: machine.metadata.labels,
    spec: {
      rollouts: records.filter((record) => !surplus.has(record)),
      availability: records.some(isUnfinished) ? availabilityOf(facts) : Availability.AVAILABLE,
      desired,
      appliedSha256: status.spec.clusterMachineConfigSha256,
    },
  };
}

function addRecords(
  records: readonly MachineRollout[],
  changes: readonly NewChange[],
  { now }: RecordFacts,
): MachineRollout[] {
  const next = [...records];
  for (const added of changes) {
    const at = next.findLastIndex(({ change }) => partOf(change) === partOf(added.change));
    const replaced = next[at];
    if (replaced) next[at] = { ...replaced, isSuperseded: true };
    const previousRevision = replaced ? runningRevisionOf(replaced) : added.previousRevision;
    next.push(create(MachineRolloutSchema, { ...added, previousRevision, queued: now }));
  }
  return next;
}

/** Absent while the machine is between two revisions, or has failed with one. */
function runningRevisionOf(record: MachineRollout): string | undefined {
  if (isDone(record)) return record.change?.revision;
  const lacksChange = [Phase.QUEUED, Phase.REJECTED, Phase.ROLLED_BACK].includes(record.phase);
  return lacksChange ? record.previousRevision : undefined;
}

function advanceAll(records: readonly MachineRollout[], facts: RecordFacts): MachineRollout[] {
  const advance = (record: MachineRollout): MachineRollout => {
    if (record.isSuperseded) return record;
    switch (operationOf(record)) {
      case "config":
        return advanceConfig(record, records, facts);
      case "upgrade":
        return advanceUpgrade(record, facts);
      case "reboot":
        return advanceReboot(record, facts);
    }
  };
  const progressed = records.map((before) => ({ before, after: advance(before) }));
  // Locking a failed machine is how an operator continues without it.
  const isSkipped = availabilityOf(facts) === Availability.LOCKED;
  const breaking = listBreakingKeys(facts.machine.metadata.id, facts.drains);
  return attributeFailure(progressed, facts.health).map((stored) => {
    if (stored.isSuperseded) return stored;
    const record = { ...stored, breaksWorkload: breaking.includes(keyOfChange(stored.change)) };
    if (isDone(record)) return { ...record, isSkipped: false };
    return isFailing(record) ? { ...record, isSkipped } : record;
  });
}

function isObsolete(record: MachineRollout): boolean {
  const { kind, revision } = record.change ?? {};
  const isRemoval = kind === Kind.PATCH && revision === "";
  const mayBeGone = isRemoval || kind === Kind.SECRET;
  return record.isSuperseded || (mayBeGone && isDone(record));
}
