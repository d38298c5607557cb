// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Uncordons a node before the end of its health gate, because the gate may be waiting for that: a
 * DaemonSet can need an evicted pod, and a storage check the node's own replicas.
 *
 * The machine keeps its rollout slot and its budget slot until it has passed the gate.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { codeOf } from "../../../lib/base/errors.ts";
import { type FactsOf, one, parent } from "../../../lib/cosi/inputs.ts";
import { instantMs, writtenMs } from "../../../lib/cosi/resource.ts";
import { readPod } from "../../../adapters/kubernetes/objects.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Step as UpgradeStep } from "../../../proto/gen/batuta/upgrade_pb.ts";
import {
  ConfigVerification,
  RebootVerification,
} from "../../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { stabilizationMsOf } from "../../../resources/maintenance/timings.ts";
import { type Finding, regressions } from "../../safety/evidence/checks.ts";
import type { OperationFacts, PendingOperation } from "../../safety/guards/pending_operations.ts";
import { toleratedOf } from "../../safety/guards/slot_state.ts";
import { hasFailed } from "../../safety/probes/results.ts";
import { ANNOUNCED_REBOOT_MS, CORDONED_GATE_MS } from "../../safety/timers.ts";
import type { DrainPort, NodeReference } from "./drain.ts";
import { CALL_RETRY_MS, type Move, type Situation } from "./procedure_facts.ts";

/** What the health gate has found so far. */
export const GATE_INPUTS = {
  failure: one(HealthGateFailure),
  ofChange: one(ConfigVerification),
  ofReboot: one(RebootVerification),
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
};

/** Whether every operation has made its calls, and the machine has come back from them. */
export function isBack(
  id: string,
  operations: readonly PendingOperation[],
  { config, upgrade, repairs, current, boot, nowMs }: OperationFacts,
): boolean {
  return operations.length > 0 && operations.every(({ purpose, operationId }) => {
    switch (purpose) {
      case Purpose.UPGRADE:
        return upgrade?.spec.step === UpgradeStep.RECOVER;
      case Purpose.REBOOT:
        return current?.spec.reboot?.ticket === operationId && current.spec.reboot.boot !== boot;
      case Purpose.REPAIR:
        return repairs?.spec.cases.some((each) =>
          each.machine === id && each.step === "rebooted" && each.boot !== boot
        );
      case Purpose.CONFIG:
        // Some machines keep their WireGuard key across a reboot.
        return config?.spec.disruptionTicket === operationId && !config.spec.applyingSha256 &&
          (config.spec.preRebootBootId !== boot ||
            nowMs - writtenMs(config.metadata) > ANNOUNCED_REBOOT_MS);
      default:
        return false;
    }
  });
}

/** Whether a replacement of an evicted pod has found no node. */
export async function hasStrandedPods(
  kubernetes: Pick<DrainPort, "list">,
  { cluster }: NodeReference,
  { owners }: Pick<MachineDisruptionSpec, "owners">,
  signal: AbortSignal,
): Promise<boolean> {
  if (owners.length === 0) return false;
  const path = `/api/v1/pods?fieldSelector=${encodeURIComponent("spec.nodeName=")}`;
  try {
    return (await kubernetes.list(cluster, path, { signal })).map(readPod).some((pod) =>
      pod.isUnschedulable && !pod.isTerminating && owners.includes(pod.controller)
    );
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
    return false;
  }
}

/**
 * Whether the machine's own checks pass, and no probe has failed in the time that the probes need.
 * The gate then waits only for workloads or for a user.
 */
export async function awaitsOnlyWorkloads(
  { id, isControlPlane }: { readonly id: string; readonly isControlPlane: boolean },
  facts: OperationFacts & FactsOf<typeof GATE_INPUTS>,
  inspect: () => Promise<readonly Finding[]>,
): Promise<boolean> {
  const { current, failure, ofChange, ofReboot, maintenance, slots, nowMs } = facts;
  const { servingSince, reboot } = current?.spec ?? {};
  const limitMs = stabilizationMsOf(maintenance?.spec, isControlPlane) + CORDONED_GATE_MS;
  if (servingSince === undefined || nowMs - instantMs(servingSince) < limitMs) return false;
  const probes = [ofChange, ofReboot].flatMap((each) => each?.spec.probes ?? []);
  if (failure?.spec.configSha256 || probes.some(hasFailed)) return false;
  const slot = slots?.spec.slots.find(({ machine }) => machine === id);
  const tolerated = slot ? toleratedOf(slot) : reboot?.tolerated ?? [];
  return regressions(await inspect(), tolerated).length === 0;
}

/** Adds the early uncordon to the move of a machine whose operations have taken it down. */
export function withEarlyUncordon({ record, cordonUse, nowMs }: Situation, move: Move): Move {
  if (record.step !== Step.READY || move.call !== undefined) return move;
  const changing = (changes: Move["changes"]): Move => ({
    ...move,
    changes: { ...move.changes, ...changes },
  });
  if (cordonUse === undefined) return changing({ servingSince: undefined });
  // The decision is stored before the call, so that no final check relies on the cordon meanwhile.
  if (record.isUncordonedEarly) return { ...move, call: "uncordon", retryAfterMs: CALL_RETRY_MS };
  return cordonUse === "harmful" ? { ...changing({ isUncordonedEarly: true }), retryAfterMs: 0 } : {
    retryAfterMs: CALL_RETRY_MS,
    ...changing({ servingSince: record.servingSince ?? timestampFromMs(nowMs) }),
  };
}
