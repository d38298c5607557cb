// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The check immediately before a cluster machine is rebooted, upgraded, wiped or removed from etcd.
 *
 * Slots and stored steps only schedule. This check reads the machine, its cluster and etcd
 * again, and reads locks and pauses last, after the slow calls. Its result is never stored.
 *
 * @module
 */

import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  group,
  type Labelled,
  lookup,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  findMachineNode,
  type MachineNode,
  readCordon,
  whyDrainIsVoid,
  whyNodeMayExist,
} from "./machine_node.ts";
import type { ClearedTarget, TalosTarget } from "../../../talos/target.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  applies,
  clear,
  findRefusal,
  type Guarded,
  type Operation,
  type Refusals,
} from "../../safety/guards/guards.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { listUnavailable } from "../../safety/etcd/mutex.ts";
import { findQuorumRisk } from "../../safety/etcd/quorum.ts";
import {
  CONDITION_INPUTS,
  decideCondition,
  readConditionEvidence,
} from "../../safety/evidence/condition.ts";
import { listConnected, type SurveyPort, trySurveyEtcd } from "../../safety/etcd/survey.ts";
import type { HealthPorts } from "../gate/gate.ts";
import { findDisruptionWait, listActiveSlots } from "../../safety/guards/operation_ids.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { BlockedError } from "../../../lib/cosi/plan.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { sh } from "../../../lib/base/shell.ts";
import { checkDataSurvives } from "../../safety/evidence/health_checks.ts";
import { findBudgetRefusal } from "../scheduling/budget_plan.ts";
import { BUDGET_INPUTS, type BudgetPorts, gatherBudgetFacts } from "../scheduling/budget_facts.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { TalosNodename } from "../../../resources/talos_cache/cluster.ts";
import { FRESH_MS } from "../../safety/timers.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { readHolds } from "../../safety/guards/holds.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { findIdentityDoubt } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { findClusterChecks } from "../../safety/evidence/cluster_checks.ts";

/** The calls of the check. None of them changes anything. */
export interface FinalCheckPorts extends HealthPorts {
  readonly talos: HealthPorts["talos"] & SurveyPort;
  readonly kubernetes: HealthPorts["kubernetes"] & BudgetPorts["kubernetes"];
}

/** Lets a controller call {@linkcode runFinalCheck}. It causes no reconcile, so the caller polls. */
export const FINAL_CHECK_SOURCES = unread(quiet(group({
  budget: group(BUDGET_INPUTS),
  condition: group(CONDITION_INPUTS),
  node: lookup(ClusterBootstrapStatus, TalosNodename, Link),
})));

/** The interval at which a refused call is checked again, in ms. */
export const FINAL_CHECK_POLL_MS = 2_000;

/** What the check reads with. */
export interface FinalCheckContext {
  readonly ports: FinalCheckPorts;
  readonly reader: ReaderOf<{ sources: typeof FINAL_CHECK_SOURCES }>;
  readonly signal: AbortSignal;
}

/** A call that is about to be made. */
export interface Intent {
  readonly operation: Operation;
  readonly purpose: Purpose;
  /** Absent if the machine runs no workloads, and so needs neither a budget slot nor a drain. */
  readonly operationId: string | undefined;
  /** Why the machine could not join again after a wipe. That does not change within a boot. */
  readonly rejoin?: Reason | undefined;
}

/** The result of the check. */
export interface FinalCheck {
  /** Why the plan must wait. */
  readonly refusal: Reason | undefined;
  /**
   * Returns the target for the call, or throws a `BlockedError`. Evidence that has aged is read
   * again. A removal passes `quorum`, which it evaluates under the etcd mutex.
   */
  readonly clear: (
    target: TalosTarget,
    signal: AbortSignal,
    quorum?: Reason,
  ) => Promise<ClearedTarget>;
}

/** Stands in where `gather` has expected no destructive call. */
export const UNCHECKED: FinalCheck = {
  refusal: undefined,
  clear: () => Promise.reject(new TypeError("A destructive call was planned without its check")),
};

/** Evaluates the guards of an operation on a ClusterMachine. */
export async function runFinalCheck(
  machine: Labelled,
  intent: Intent,
  context: FinalCheckContext,
): Promise<FinalCheck> {
  const { ports: { clock }, reader } = context;
  const readState = async () => {
    const record = await reader.find(MachineDisruption, machine.metadata.id);
    const turn = intent.operationId === undefined
      ? undefined
      : findDisruptionWait(record?.spec, intent.operationId);
    return {
      ...await readHolds(machine, intent.purpose, reader, clock.nowMs()),
      window: undefined,
      identity: findIdentityDoubt(await reader.find(Link, machine.metadata.id)),
      turn,
    };
  };
  // What holds even a broken machine needs no call.
  const held = findRefusal({ ...intent, isBroken: true }, await readState());
  if (held) return { refusal: held, clear: () => Promise.reject(new BlockedError(held)) };
  const first = await readEvidence(machine, intent, context);
  const readMs = clock.nowMs();
  return {
    refusal: findRefusal(first, { ...first, rejoin: intent.rejoin, ...await readState() }),
    clear: async (target, signal, quorum) => {
      const isFresh = Math.abs(clock.nowMs() - readMs) <= FRESH_MS;
      const found = isFresh ? first : await readEvidence(machine, intent, { ...context, signal });
      return clear(target, found, {
        ...found,
        free: RemovalReason.RemovalBlocked("the machine is in a cluster"),
        space: RemovalReason.RemovalBlocked("the free disk space was not checked"),
        quorum: quorum ?? found.quorum,
        rejoin: intent.rejoin,
        ...await readState(),
      });
    },
  };
}

async function readEvidence(
  machine: Labelled,
  { operation, purpose, operationId }: Intent,
  context: FinalCheckContext,
): Promise<Guarded & Refusals<"budget" | "drain" | "quorum" | "data">> {
  const { ports, reader, signal } = context;
  const { id, labels } = machine.metadata;
  const cluster = await reader.find(Cluster, labels[LABEL_CLUSTER] ?? "");
  if (cluster === undefined || !applies("turn", { operation })) {
    return { operation, budget: undefined, drain: undefined, quorum: undefined, data: undefined };
  }
  const evidence = await readConditionEvidence(ports, machine, reader, signal);
  const record = await reader.find(MachineDisruption, id);
  const { kind, isEtcdDown } = decideCondition(evidence, record?.spec ?? {}, ports.clock.nowMs());
  const planes = purpose === Purpose.REMOVAL ? [] : await listEtcdMachines(machine, context);
  const guarded: Guarded = {
    operation: operation === "reboot" && planes.length === 1 ? "rebootOnlyControlPlane" : operation,
    isBroken: kind === "broken",
  };
  const admitted = operationId === undefined ? undefined : record;
  const node = await findMachineNode(machine, reader);
  const drain = admitted && applies("drain", guarded)
    ? whyDrainIsVoid(
      admitted.spec,
      kind,
      await readCordon(ports.kubernetes, node, admitted.spec, signal),
    )
    : undefined;
  const unnamed = node === undefined && purpose === Purpose.REMOVAL && applies("drain", guarded)
    ? await whyNodeMayExist(ports.kubernetes, machine, reader, signal)
    : undefined;
  let quorum: Reason | undefined;
  if (planes.length > 0 && applies("quorum", guarded)) {
    const announced = listUnavailable(ports.talos);
    const survey = await trySurveyEtcd(ports.talos, await listConnected(planes, reader), signal);
    const away = [...announced, ...await listActiveSlots(labels, reader)];
    const change = { reboots: id, isEtcdDown, controlPlanes: planes.length };
    quorum = findQuorumRisk(survey, change, away);
  }
  const data = node && applies("data", guarded)
    ? await checkData(cluster, { id, node, sinceMs: instantMs(record?.spec.since) }, context)
    : undefined;
  return {
    ...guarded,
    drain: drain ?? unnamed,
    quorum,
    data,
    budget: admitted && await checkBudget(cluster, admitted, context),
  };
}

/** The control planes of the machine's cluster; none for a worker, and before the bootstrap. */
async function listEtcdMachines({ metadata: { labels } }: Labelled, { reader }: FinalCheckContext) {
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const bootstrap = await reader.find(ClusterBootstrapStatus, cluster);
  return LABEL_CONTROL_PLANE_ROLE in labels && bootstrap?.spec.bootstrapped
    ? await reader.list(ClusterMachine, {
      labels: { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" },
    })
    : [];
}

/** Asks the budget as for a healthy machine that is still being drained. */
async function checkBudget(
  cluster: Resource<typeof Cluster>,
  { metadata, spec }: Resource<typeof MachineDisruption>,
  { ports, reader, signal }: FinalCheckContext,
): Promise<Reason | undefined> {
  const own = { metadata, spec: { ...spec, step: Step.DRAIN, isBroken: false, hasStarted: false } };
  const stored = await readInputs(BUDGET_INPUTS, cluster, reader);
  const holders = new Set(stored.current?.spec.grants.map(({ machine }) => machine));
  holders.delete(metadata.id);
  const others = stored.disruptions.filter((other) => holders.has(other.metadata.id));
  const inputs = { ...stored, disruptions: [own, ...others] };
  return findBudgetRefusal(await gatherBudgetFacts(ports, cluster, inputs, reader, signal));
}

/** Every removal stores its step before its call, so two wipes never rely on each other's replica. */
async function checkData(
  cluster: Resource<typeof Cluster>,
  { id, node, sinceMs }: { id: string; node: MachineNode; sinceMs: number },
  { ports: { kubernetes, clock }, reader, signal }: FinalCheckContext,
): Promise<Reason | undefined> {
  const { metadata } = cluster;
  const healthChecks = await findClusterChecks(cluster, reader, { kubernetes, signal });
  if (healthChecks === undefined) return undefined;
  const nodes = new Set([node.name]);
  const labels = { [LABEL_CLUSTER]: metadata.id };
  for (const other of await reader.list(ClusterMachineConfigStatus, { labels })) {
    if ((other.spec.removal?.step ?? RemovalStep.NONE) <= RemovalStep.DRAIN) continue;
    nodes.add(
      (await reader.find(ClusterMachineIdentity, other.metadata.id))?.spec.nodename || node.name,
    );
  }
  const wipe = { nodes: [...nodes], nowMs: clock.nowMs(), sinceMs };
  const failure = await checkDataSurvives(kubernetes, node.cluster, healthChecks, wipe, signal);
  return failure === undefined ? undefined : DisruptionReason.HealthCheckFailed(
    `${failure}; "${sh`batuta ctl machine release ${id}`}" wipes the machine with its data`,
  );
}
