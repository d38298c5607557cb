// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Takes each machine through the steps of `procedure_plan.ts`. Every call is idempotent, and its
 * error is stored instead of being thrown, so that timeouts keep running.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { momentOf } from "../../../lib/base/listening.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  type FactsOf,
  type GatherOptions,
  group,
  outside,
  parent,
  partitioned,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
  SentShutdownSchema,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { drainModeOf } from "../../../resources/cluster/disruption_budget.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { ClearedTarget } from "../../../talos/target.ts";
import type { TeardownPort } from "../../shared/teardown_port.ts";
import { markUnavailable, withEtcdMutex } from "../../safety/etcd/mutex.ts";
import {
  HEALTH_SOURCES,
  type HealthPorts,
  inspect,
  observe,
  type Observing,
} from "../gate/gate.ts";
import type { EtcdPort } from "../scheduling/etcd_check.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { OBSERVED } from "../../shared/observed.ts";
import { TARGET } from "../../shared/talos_target.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { withProbes } from "../verification/admission.ts";
import { REBOOT_ADMISSION } from "../verification/reboot_plan.ts";
import {
  findNeededDrain,
  listPendingOperations,
  OPERATION_INPUTS,
} from "../../safety/guards/pending_operations.ts";
import { type DrainPort, setCordoned } from "./drain.ts";
import { awaitsOnlyWorkloads, GATE_INPUTS, hasStrandedPods, isBack } from "./early_uncordon.ts";
import { awaitsOrderedReturn } from "./ordered_downtime.ts";
import { HOOK_STATUS } from "./hook_step.ts";
import { planDisruption, WITHOUT_NODE } from "./procedure_plan.ts";
import type { RequestPort } from "./request_port.ts";
import { AWAY_MS } from "../../safety/timers.ts";
import {
  CONDITION_INPUTS,
  hasWorkingKubelet,
  readConditionEvidence,
} from "../../safety/evidence/condition.ts";
import { HOLD_INPUTS, readHolds } from "../../safety/guards/holds.ts";
import { HAS_HEALTH_CHECKS } from "../../safety/guards/policy.ts";
import { BlockedError } from "../../../lib/cosi/plan.ts";
import { findMachineNode, type MachineNode, readCordon } from "./machine_node.ts";
import { FINAL_CHECK_SOURCES, runFinalCheck } from "./final_check.ts";
import {
  blockerOf,
  type Changes,
  enter,
  type ProcedureAction,
  type ProcedureFacts,
} from "./procedure_facts.ts";
import { EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { LAST_CALL, verdictOf, VERDICTS } from "../observer/verdict.ts";
import { baselineOf } from "../../safety/evidence/outcomes.ts";
import { NODE_DRAIN } from "../drain/decision.ts";
import { WAITS_FOR_REPLICAS } from "../drain/requests.ts";
import { drainNode } from "./drain_call.ts";

/** The external dependencies of the procedure. */
export interface ProcedurePorts extends HealthPorts {
  readonly talos: HealthPorts["talos"] & EtcdPort & Pick<TalosApi, "reboot">;
  readonly kubernetes: HealthPorts["kubernetes"] & DrainPort;
  readonly teardown: TeardownPort;
  readonly requests: RequestPort;
  /** Powers a machine off, and tells its provider to leave it off. */
  readonly shutDown: (target: ClearedTarget, signal: AbortSignal) => Promise<void>;
  readonly clock: Pick<Clock, "nowMs">;
}

/** These inputs are read only for a machine that is being disrupted. */
const DETAILS = {
  probes: REBOOT_ADMISSION,
  verdicts: VERDICTS,
  budget: partitioned(ClusterDisruptions, LABEL_CLUSTER, (spec) => ({
    own: [...spec?.grants ?? [], ...spec?.waits ?? []].map((each) => [each.machine, each] as const),
  })),
  hooks: HOOK_STATUS,
  replicas: NODE_DRAIN,
  waitsForReplicas: WAITS_FOR_REPLICAS,
  live: LIVE_STATUS,
  condition: unread(group(CONDITION_INPUTS)),
  holds: unread(group(HOLD_INPUTS)),
  gate: unread(quiet(group(GATE_INPUTS))),
  hasChecks: HAS_HEALTH_CHECKS,
  isObserved: OBSERVED,
  settings: quiet(MACHINE_SETTINGS),
  target: quiet(TARGET),
  recovery: parent(EtcdRecoveryStatus, LABEL_CLUSTER),
};

const INPUTS = {
  ...OPERATION_INPUTS,
  details: unread(group(DETAILS)),
  health: HEALTH_SOURCES,
  finalCheck: FINAL_CHECK_SOURCES,
};

type Member = Resource<typeof ClusterMachine>;
type Reader = ReaderOf<typeof INPUTS>;
type Inputs = FactsOf<typeof INPUTS> & { readonly nowMs: number };
type Facts = Awaited<ReturnType<typeof gatherFacts>>;

/** By machine, the boot that has been told to reboot or to shut down. */
type Reboots = Map<string, string>;

/** High, so that a slow eviction on one node does not delay other machines. */
const CONCURRENCY = 256;

export function machineDisruptionController(ports: ProcedurePorts): Controller {
  const reboots: Reboots = new Map();
  return defineController({
    name: "disruption.MachineDisruptionController",
    primary: ClusterMachine,
    inputs: { ...INPUTS, nowMs: outside(() => ports.clock.nowMs()) },
    output: MachineDisruption,
    plansTeardown: true,
    // A removal starts its disruption in the teardown, and keeps the machine until it is done.
    joinsTeardown: true,
    concurrency: CONCURRENCY,
    gather: async (machine, reader, { inputs, signal }) => {
      const { id } = machine.metadata;
      if (reboots.get(id) !== inputs.boot) reboots.delete(id);
      const isIdle = inputs.current === undefined && inputs.request === undefined &&
        listPendingOperations(machine, inputs).length === 0;
      return {
        found: isIdle ? undefined : await gatherFacts(ports, machine, reader, { inputs, signal }),
      };
    },
    plan: (machine, { found }) =>
      found === undefined
        ? { kind: "destroy", reason: "no operation takes the machine down" }
        : planDisruption(machine, found),
    act: async (machine, action, { facts: { found }, signal }) => {
      try {
        return found && await makeCall({ ...ports, reboots }, machine, action, found, signal);
      } catch (error) {
        if (codeOf(error) === undefined || signal.aborted) throw error;
        if (action.call === "deleteRequest" || action.call === "updateRequest") throw error;
        if (error instanceof BlockedError) return blockerOf(error.reason);
        return blockerOf(DisruptionReason.DisruptionCallFailed(formatError(error)));
      }
    },
  });
}

async function gatherFacts(
  ports: ProcedurePorts,
  machine: Member,
  reader: Reader,
  { inputs, signal }: Omit<GatherOptions<typeof INPUTS>, "inputs"> & { readonly inputs: Inputs },
) {
  const { id } = machine.metadata;
  const details = await readInputs(DETAILS, machine, reader);
  const { live, isObserved, settings, hasChecks } = details;
  const found = await findMachineNode(machine, reader);
  const node = found?.isShared ? undefined : found;
  const operations = listPendingOperations(machine, inputs);
  const purpose = operations[0]?.purpose ?? Purpose.UNSPECIFIED;
  // No fix reaches an unreachable machine, so its Lease matters only to a removal.
  const needsEvidence = live
    ? operations.length > 0
    : purpose === Purpose.REMOVAL && !inputs.isConnected;
  const evidence = needsEvidence
    ? await readConditionEvidence(ports, machine, reader, signal)
    : { live };
  const { current } = inputs;
  const { holds } = await readInputs(HOLD_INPUTS, machine, reader);
  return {
    ...inputs,
    listening: momentOf(ports.clock).listening,
    ...await checkReboot(id, inputs, details, { ports, reader, signal }),
    baselineWait: details.probes.baselineWait,
    budget: details.budget?.spec,
    hookStatus: details.hooks?.spec,
    settings,
    node,
    target: details.target,
    drainMode: drainModeOf(settings),
    hasNode: node !== undefined,
    hasChecks,
    awaitsOrderedReturn: Boolean(current?.spec.blocker) &&
      await awaitsOrderedReturn(machine, current?.spec.blockerCode ?? "", reader, inputs.nowMs),
    replicas: details.replicas,
    waitsForReplicas: details.waitsForReplicas,
    evidence: isObserved ? evidence : undefined,
    cordon: await readCordon(ports.kubernetes, node, findNeededDrain(operations, inputs), signal),
    ...inputs.request?.spec.purpose === Purpose.DRAIN && {
      requestedCordon: await readCordon(ports.kubernetes, node, current?.spec ?? {}, signal),
      ...details.recovery?.spec.phase && { etcdRestoredMs: writtenMs(details.recovery.metadata) },
    },
    cordonUse: node && hasWorkingKubelet(live) && isBack(id, operations, inputs)
      ? await judgeCordon(ports, machine, { ...inputs, node }, reader, signal)
      : undefined,
    holds: await readHolds(machine, purpose, reader, inputs.nowMs),
    isHeldByRestore: findHold(holds, "trustState", { machine: id }) !== undefined,
    reader,
  };
}

/** Whether the cordon of a machine that is back still protects pods, or holds them or the gate up. */
async function judgeCordon(
  ports: ProcedurePorts,
  machine: Member,
  inputs: Inputs & { readonly node: MachineNode },
  reader: Reader,
  signal: AbortSignal,
): Promise<ProcedureFacts["cordonUse"]> {
  const { id, labels } = machine.metadata;
  const record = inputs.current?.spec;
  if (!record?.cordoned || record.step !== Step.READY) return undefined;
  const isHarmful = record.isUncordonedEarly ||
    await hasStrandedPods(ports.kubernetes, inputs.node, record, signal) ||
    await awaitsOnlyWorkloads(
      { id, isControlPlane: LABEL_CONTROL_PLANE_ROLE in labels },
      { ...inputs, ...await readInputs(GATE_INPUTS, machine, reader) },
      () => inspect(id, { ports, reader, signal }),
    );
  return isHarmful ? "harmful" : "useful";
}

/** The health of a machine before and after its requested reboot. */
async function checkReboot(
  id: string,
  { current, request, boot }: Inputs,
  { probes, verdicts }: FactsOf<typeof DETAILS>,
  observing: Observing,
) {
  if (current?.spec.step !== Step.READY || request?.spec.purpose !== Purpose.REBOOT) return {};
  const { reboot } = current.spec;
  if (reboot?.ticket !== request.spec.ticket) {
    const { observation: { findings }, evidence } = await observe(id, observing, {
      baseline: "new",
    });
    return { failing: findings.map(({ check }) => check), baseline: baselineOf(evidence) };
  }
  if (reboot.boot === boot) return {};
  return { verdict: withProbes(verdictOf(verdicts, LAST_CALL.ofReboot(reboot)), probes) };
}

async function makeCall(
  ports: ProcedurePorts & { readonly reboots: Reboots },
  machine: Member,
  { call, record, drain, request }: ProcedureAction,
  facts: Facts,
  signal: AbortSignal,
): Promise<Changes> {
  const { kubernetes, teardown, clock } = ports;
  const { node } = facts;
  if (call === "deleteRequest") {
    await teardown.tearDown(DisruptionRequest, [machine.metadata.id], { signal });
    return {};
  }
  if (call === "updateRequest") {
    if (facts.request && request) await ports.requests.update(facts.request, request);
    return {};
  }
  if (call === "reboot") {
    await takeDown(ports, machine, call, facts, signal);
    const sent = timestampFromMs(clock.nowMs());
    return { ...blockerOf(undefined), reboot: record.reboot && { ...record.reboot, sent } };
  }
  if (call === "shutdown") {
    await takeDown(ports, machine, call, facts, signal);
    const [ticket, time] = [facts.request?.spec.ticket ?? "", timestampFromMs(clock.nowMs())];
    const shutdown = create(SentShutdownSchema, { ticket, time });
    return { ...blockerOf(undefined), reason: "", reasonCode: "", shutdown };
  }
  if (node === undefined) return {};
  switch (call) {
    case "inspect": {
      const isOwn = ({ name }: { readonly name: string }): boolean => name === node.name;
      const nodes = await kubernetes.listNodes(node.cluster, { signal, limit: 2 });
      const found = nodes.find(isOwn) ??
        (await kubernetes.listNodes(node.cluster, { signal, name: node.name })).find(isOwn);
      if (found === undefined) return { ...enter(Step.READY, clock.nowMs()), ...WITHOUT_NODE };
      // A node that a user has cordoned stays cordoned afterwards.
      const cordoned = record.cordoned || !found.isUnschedulable;
      return { ...enter(Step.DRAIN, clock.nowMs()), cordoned, isOnlyNode: nodes.length === 1 };
    }
    case "drain":
      return await drainNode(ports, { record, drain }, { ...facts, node }, signal);
    case "uncordon":
      await setCordoned(kubernetes, node, false, signal);
      return { cordoned: false };
  }
}

/** Sends the call. A control plane counts as unavailable even if its request is withdrawn now. */
async function takeDown(
  ports: ProcedurePorts & { readonly reboots: Reboots },
  machine: Member,
  operation: "reboot" | "shutdown",
  { target, request, settings, reader }: Facts,
  signal: AbortSignal,
): Promise<void> {
  const { talos, clock, reboots } = ports;
  const { id, labels } = machine.metadata;
  if (!target || !request) throw new CodedError("unavailable", "The machine is unreachable");
  const { ticket: operationId, purpose, powerCycle } = request.spec;
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;
  const send = async (): Promise<void> => {
    const intent = { operation, purpose, operationId };
    const check = await runFinalCheck(machine, intent, { ports, reader, signal });
    const cleared = await check.clear(target, signal);
    const untilMs = clock.nowMs() + AWAY_MS;
    reboots.set(id, target.boot);
    const isPending = () => reboots.get(id) === target.boot && clock.nowMs() < untilMs;
    if (isControlPlane) markUnavailable(talos, { machine: id, isPending });
    if (operation === "shutdown") return await ports.shutDown(cleared, signal);
    const isPowerCycle = powerCycle || settings.rebootMode === "powercycle";
    await talos.reboot(cleared, { signal, isPowerCycle });
  };
  await (isControlPlane ? withEtcdMutex(talos, labels[LABEL_CLUSTER] ?? "", send) : send());
}
