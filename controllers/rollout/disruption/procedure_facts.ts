// SPDX-License-Identifier: AGPL-3.0-or-later

/** The inputs and decisions of the procedure that takes a machine down. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Moment } from "../../../lib/base/listening.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import {
  type ClusterDisruptionsSpec,
  type DisruptionRequestSpec,
  type DisruptionWait,
  DrainWait,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import type { ClusterHookStatusSpec } from "../../../proto/gen/batuta/hook_pb.ts";
import type { Settings } from "../../../resources/cluster/settings.ts";
import type { Verdict } from "../gate/stabilization.ts";
import type { OperationFacts, PendingOperation } from "../../safety/guards/pending_operations.ts";
import type { Cordon } from "./machine_node.ts";
import type { ConditionEvidence } from "../../safety/evidence/condition.ts";
import type { Holds } from "../../safety/guards/holds.ts";
import { type OutcomeBaseline } from "../../../proto/gen/batuta/rollout_pb.ts";
import { redactParameters } from "../../../lib/base/redact.ts";

/** The inputs of the procedure, in addition to the ClusterMachine. */
export interface ProcedureFacts extends OperationFacts, Moment {
  readonly budget: ClusterDisruptionsSpec | undefined;
  readonly hookStatus?: ClusterHookStatusSpec | undefined;
  readonly settings: Settings;
  readonly drainMode: NonNullable<Settings["drain"]>;
  /** The machine has a node, and its cluster a Kubernetes endpoint. */
  readonly hasNode: boolean;
  /** Absent until this server has observed the machine. */
  readonly evidence: ConditionEvidence | undefined;
  readonly holds: Partial<Holds>;
  /** The machine is held after a restore of the server's state. */
  readonly isHeldByRestore?: boolean;
  readonly cordon: Cordon;
  /** The cordon of a requested drain, on which no call relies. Absent without such a request. */
  readonly requestedCordon?: Cordon;
  /** With such a request: when a restore of the cluster's etcd last made progress. */
  readonly etcdRestoredMs?: number;
  readonly hasChecks: boolean;
  /** Set if the drain is blocked while a machine that it needs reboots. No timeout runs then. */
  readonly awaitsOrderedReturn?: boolean;
  /** Set while a machine is back and serves, and the server still keeps its node cordoned. */
  readonly cordonUse?: "useful" | "harmful" | undefined;
  /** Before a requested reboot: the health checks that fail. */
  readonly failing?: readonly string[];
  readonly baseline?: OutcomeBaseline | undefined;
  /** After a requested reboot: the verdict of the health gate. */
  readonly verdict?: Verdict;
  /** Set while the probes run before the reboot. */
  readonly baselineWait?: Reason | undefined;
}

/** What a drain waits for. */
export interface DrainRules {
  readonly isStrict: boolean;
  /** It ends when the evictions are accepted, although the pods still run. */
  readonly onlyEvicts: boolean;
  /** The node stays cordoned even while a replica has stopped the drain. */
  readonly keepsCordon?: boolean;
  /** The operation goes on after the drain timeout. */
  readonly endsOnTimeout?: boolean;
}

/** A call to Kubernetes or Talos, whose result updates the record. */
export interface ProcedureAction {
  readonly call:
    | "inspect"
    | "drain"
    | "uncordon"
    | "reboot"
    | "shutdown"
    | "deleteRequest"
    | "updateRequest";
  readonly record: MachineDisruptionSpec;
  readonly drain?: DrainRules;
  /** For `updateRequest`. */
  readonly request?: DisruptionRequestSpec;
}

/** The interval at which a failed call is repeated, in ms. */
export const CALL_RETRY_MS = 2_000;

/** Changed fields of a MachineDisruption. */
export type Changes = Partial<Omit<MachineDisruptionSpec, "$typeName" | "$unknown">>;

/** The fields that begin a step. */
export function enter(step: Step, nowMs: number): Changes {
  const drain = step === Step.READY
    ? {}
    : { isDrained: false, hadNoNode: false, isUncordonedEarly: false, servingSince: undefined };
  const cleared = { blocker: "", blockerCode: "", pods: [], hasListedPods: false };
  return { step, since: timestampFromMs(nowMs), drainWait: DrainWait.NONE, ...drain, ...cleared };
}

/** The maximum length of a stored error, in characters. */
const MAX_ERROR_LENGTH = 1_000;

/** The fields that store why a call has not ended the step. */
export function blockerOf(reason: Reason | undefined): Changes {
  const { message = "", code = "", subjects = [] } = reason ?? {};
  const blocker = redactParameters(message).slice(0, MAX_ERROR_LENGTH);
  return { blocker, blockerCode: code, blockerSubjects: [...subjects] };
}

/** The decision of one step. */
export interface Move {
  readonly changes?: Changes;
  readonly call?: ProcedureAction["call"];
  readonly drain?: DrainRules;
  readonly request?: DisruptionRequestSpec;
  readonly waiting?: Reason;
  readonly drainWait?: DrainWait;
  readonly retryAfterMs?: number;
}

/** The inputs of one step. */
export interface Situation extends ProcedureFacts {
  readonly id: string;
  readonly record: MachineDisruptionSpec;
  readonly operations: readonly PendingOperation[];
}

/** Why the disruption budget makes the machine wait. */
export function findBudgetWait({ budget, id }: Situation): DisruptionWait | undefined {
  return budget?.waits.find(({ machine }) => machine === id);
}
