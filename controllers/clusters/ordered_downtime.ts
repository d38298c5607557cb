// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records that a working machine has gone down because it was told to. `whyDown` reads the record.
 *
 * It is a field of the machine's status, so no reader sees the machine unready without it.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { listenedMs, type Moment } from "../../lib/base/listening.ts";
import { type FactsOf, narrowed, one, quiet } from "../../lib/cosi/inputs.ts";
import { type Instant, instantMs, type Resource, type SpecOf } from "../../lib/cosi/resource.ts";
import { GateState } from "../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import type { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import type { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ANNOTATION_WAS_READY } from "../../resources/labels.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { MachineObservation } from "../../resources/config/machine_observation.ts";
import { isFailedPhase } from "../rollout/observer/phases.ts";
import { whyDown } from "../safety/evidence/why_down.ts";
import { LOST_MS } from "../safety/timers.ts";
import type { MachineHealth } from "./machine_health.ts";

/** A disruption is ready before its call is made, so it need not wake the status. */
export const DOWNTIME_INPUTS = {
  disruption: quiet(one(MachineDisruption)),
  observation: narrowed(MachineObservation, (spec) => isFailedPhase(spec?.phase)),
};

/** What is recorded about a machine. */
export interface DowntimeFacts extends Partial<FactsOf<typeof DOWNTIME_INPUTS>> {
  readonly current: Resource<typeof ClusterMachineStatus> | undefined;
  readonly applied: { readonly spec: SpecOf<typeof ClusterMachineConfigStatus> } | undefined;
  /** Set while the machine serves. */
  readonly degradedSince?: Instant | undefined;
}

/** An absence that is no failure. */
export interface OrderedDowntime {
  readonly since: Instant;
  /** The time until the machine is overdue. */
  readonly remainingMs: number;
}

const RESTARTING: readonly Purpose[] = [Purpose.UPGRADE, Purpose.CONFIG, Purpose.REBOOT];

/** A reboot that has skipped the queue leaves no record but the machine's own announcement. */
function isOrdered({ disruption, applied }: DowntimeFacts, stage: Stage): boolean {
  if (stage === Stage.REBOOTING || stage === Stage.UPGRADING) return true;
  const { step, purpose = Purpose.UNSPECIFIED } = disruption?.spec ?? {};
  if (step === Step.READY && RESTARTING.includes(purpose)) return true;
  // A patch without a reboot can restart etcd, the kubelet or the API server.
  return applied?.spec.gate === GateState.PENDING && applied.spec.applyingSha256 === "";
}

/** The machine's ordered downtime. It ends when the machine serves, fails its gate or is overdue. */
export function findOrderedDowntime(
  facts: DowntimeFacts,
  { isReady, stage }: MachineHealth,
  moment: Moment,
): OrderedDowntime | undefined {
  const { current, observation, degradedSince } = facts;
  if (current === undefined || isReady || degradedSince !== undefined) return undefined;
  const hasFailed = isFailedPhase(observation?.spec.phase);
  const before = whyDown(current.spec, moment.nowMs);
  const wasReady = ANNOTATION_WAS_READY in current.metadata.annotations;
  const hasWorked = before === undefined || before === "unknown" && wasReady && !hasFailed;
  const since = current.spec.orderedDownSince ??
    (hasWorked && isOrdered(facts, stage) ? timestampFromMs(moment.nowMs) : undefined);
  if (since === undefined) return undefined;
  if (hasFailed && instantMs(observation?.spec.since) >= instantMs(since)) return undefined;
  const remainingMs = LOST_MS - listenedMs(moment, instantMs(since));
  return remainingMs > 0 ? { since, remainingMs } : undefined;
}
