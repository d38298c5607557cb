// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Takes each machine through the steps of `procedure_plan.ts`. Every call is idempotent, and its
 * error is stored instead of being thrown, so that timeouts keep running.
 *
 * @module
 */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Clock } from "../../base/clock.ts";
import { codeOf, formatError } from "../../base/errors.ts";
import type { Reason } from "../../base/reason.ts";
import { redactParameters } from "../../base/redact.ts";
import { type Controller, defineController } from "../../cosi/controller.ts";
import {
  every,
  type FactsOf,
  first,
  type GatherOptions,
  group,
  lookup,
  one,
  outside,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../cosi/inputs.ts";
import type { Resource } from "../../cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { RestoreCheck } from "../../resources/backup/restore_check.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_bootstrap_status.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine_identity.ts";
import { drainModeOf } from "../../resources/cluster/disruption_budget.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../resources/maintenance/disruption.ts";
import { findRestoreHold } from "../../resources/maintenance/hold.ts";
import { storedReason } from "../../resources/reasons/catalogue.ts";
import { DisruptionReason } from "../../resources/reasons/disruption.ts";
import { RiskPolicy } from "../../resources/risk/risk.ts";
import type { TalosApi } from "../../talos/api.ts";
import { findKubernetesTarget } from "../cluster/kubernetes_target.ts";
import type { TeardownPort } from "../cluster/teardown_port.ts";
import { isTalosReady } from "../config/apply/return_plan.ts";
import { markUnavailable, withEtcdMutex } from "../etcd/mutex.ts";
import { createHealthGate, type HealthGate, type HealthPorts } from "../health/gate.ts";
import { checkEtcd, type EtcdPort } from "../rollout/etcd_check.ts";
import { listControlPlanes, QUORUM_SOURCES } from "../rollout/quorum_recheck.ts";
import { LIVE_STATUS } from "../talos/live_status.ts";
import { OBSERVED } from "../talos/observed.ts";
import { TARGET } from "../talos/target.ts";
import { MACHINE_SETTINGS } from "../upgrade/machine_settings.ts";
import { listActiveSlots } from "./clearance.ts";
import { DEMAND_INPUTS, listDemands } from "./demands.ts";
import { type DrainPort, drainRound, setCordoned } from "./drain.ts";
import { type Changes, enter, planDisruption, type ProcedureAction } from "./procedure_plan.ts";

/** The external dependencies of the procedure. */
export interface ProcedurePorts extends HealthPorts {
  readonly talos: HealthPorts["talos"] & EtcdPort & Pick<TalosApi, "reboot">;
  readonly kubernetes: HealthPorts["kubernetes"] & DrainPort;
  readonly teardown: TeardownPort;
  readonly clock: Pick<Clock, "nowMs">;
}

/** These inputs are read only for a machine that is being disrupted. */
const DETAILS = {
  budget: parent(ClusterDisruptions, LABEL_CLUSTER),
  live: LIVE_STATUS,
  isObserved: OBSERVED,
  settings: quiet(MACHINE_SETTINGS),
  policy: quiet(first(every(RiskPolicy))),
  identity: quiet(one(ClusterMachineIdentity)),
  target: quiet(TARGET),
  restore: quiet(parent(RestoreCheck, LABEL_CLUSTER)),
  maintenance: quiet(parent(ClusterMaintenance, LABEL_CLUSTER)),
};

const INPUTS = {
  ...DEMAND_INPUTS,
  details: unread(group(DETAILS)),
  quorum: QUORUM_SOURCES,
  bootstrap: lookup(ClusterBootstrapStatus),
};

type Member = Resource<typeof ClusterMachine>;
type Reader = ReaderOf<typeof INPUTS>;
type Inputs = FactsOf<typeof INPUTS> & { readonly nowMs: number };
type Facts = Awaited<ReturnType<typeof gatherFacts>>;

/** By machine, the boot that has been told to reboot. */
type Reboots = Map<string, string>;

/** The maximum length of a stored error, in characters. */
const MAX_ERROR_LENGTH = 1_000;

/** High, so that a slow eviction on one node does not delay other machines. */
const CONCURRENCY = 256;

/** A control plane that was told to reboot counts as unavailable for at most this long, in ms. */
const GOES_DOWN_MS = 10 * 60_000;

export function machineDisruptionController(ports: ProcedurePorts): Controller {
  const gate = createHealthGate(ports);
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
        listDemands(machine, inputs).length === 0;
      return {
        found: isIdle
          ? undefined
          : await gatherFacts(ports, gate, machine, reader, { inputs, signal }),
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
        if (action.call === "deleteRequest") throw error;
        return blockerOf(DisruptionReason.DisruptionCallFailed(formatError(error)));
      }
    },
  });
}

async function gatherFacts(
  { kubernetes }: ProcedurePorts,
  gate: HealthGate,
  machine: Member,
  reader: Reader,
  { inputs, signal }: Omit<GatherOptions<typeof INPUTS>, "inputs"> & { readonly inputs: Inputs },
) {
  const { id, labels } = machine.metadata;
  const details = await readInputs(DETAILS, machine, reader);
  const { live, isObserved, settings, policy, identity, restore, maintenance } = details;
  const cluster = await findKubernetesTarget(labels[LABEL_CLUSTER] ?? "", reader);
  const name = identity?.spec.nodename;
  const node = cluster && name ? { cluster, name } : undefined;
  const budget = details.budget?.spec;
  // Talos can be ready without an API server. No health check passes then, and the change may be
  // the fix.
  const lacksApi = LABEL_CONTROL_PLANE_ROLE in labels && cluster !== undefined &&
    budget?.waits.some((wait) => wait.machine === id) === true &&
    !(await kubernetes.health(cluster, { signal })).isReady;
  return {
    ...inputs,
    ...await checkReboot(gate, id, inputs, reader, signal),
    budget,
    settings,
    node,
    target: details.target,
    drainMode: drainModeOf(settings, policy),
    hasNode: node !== undefined,
    isReady: isObserved ? isTalosReady(live) && !lacksApi : undefined,
    isReachable: live !== undefined,
    restoreHold: findRestoreHold(restore?.spec, maintenance?.spec, id),
    findEtcd: () => findEtcd(machine, reader),
  };
}

/** The health of a machine before and after its requested reboot. */
async function checkReboot(
  gate: HealthGate,
  id: string,
  { current, request, boot }: Inputs,
  reader: Reader,
  signal: AbortSignal,
) {
  if (current?.spec.step !== Step.READY || request?.spec.purpose !== Purpose.REBOOT) return {};
  const { reboot } = current.spec;
  if (reboot?.ticket !== request.spec.ticket) {
    const { findings, outcomes } = await gate.baseline(id, reader, signal);
    return { failing: findings.map(({ check }) => check), baseline: outcomes };
  }
  if (reboot.boot === boot) return {};
  const change = { ...reboot, change: reboot.ticket };
  return { verdict: await gate.check(id, change, reader, signal) };
}

/** The other parties to a quorum check; absent for a worker, and before etcd is bootstrapped. */
async function findEtcd({ metadata: { labels } }: Member, reader: Reader) {
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const bootstrap = await reader.find(ClusterBootstrapStatus, cluster);
  if (!(LABEL_CONTROL_PLANE_ROLE in labels) || !bootstrap?.spec.bootstrapped) return undefined;
  return {
    peers: await listControlPlanes(cluster, reader),
    slots: await listActiveSlots(labels, reader),
  };
}

function blockerOf(reason: Reason | undefined): Changes {
  const { message = "", code = "" } = reason ?? {};
  return { blocker: redactParameters(message).slice(0, MAX_ERROR_LENGTH), blockerCode: code };
}

async function makeCall(
  ports: ProcedurePorts & { readonly reboots: Reboots },
  machine: Member,
  { call, record }: ProcedureAction,
  facts: Facts,
  signal: AbortSignal,
): Promise<Changes> {
  const { kubernetes, teardown, clock } = ports;
  const { node, settings } = facts;
  if (call === "deleteRequest") {
    await teardown.tearDown(DisruptionRequest, [machine.metadata.id], { signal });
    return {};
  }
  if (call === "reboot") {
    const refusal = await requestReboot(ports, machine, facts, signal);
    const sent = refusal === undefined ? timestampFromMs(clock.nowMs()) : undefined;
    return { ...blockerOf(refusal), reboot: record.reboot && { ...record.reboot, sent } };
  }
  if (node === undefined) return {};
  switch (call) {
    case "inspect": {
      const nodes = await kubernetes.listNodes(node.cluster, { signal });
      const found = nodes.find(({ name }) => name === node.name);
      if (found === undefined) return { ...enter(Step.READY, clock.nowMs()), isDrained: true };
      // A node that a user has cordoned stays cordoned afterwards.
      const cordoned = record.cordoned || !found.isUnschedulable;
      return { ...enter(Step.DRAIN, clock.nowMs()), cordoned, isOnlyNode: nodes.length === 1 };
    }
    case "drain": {
      const { pods, isDone, blocker } = await drainRound(kubernetes, {
        node,
        isStrict: facts.drainMode !== "basic",
        isOnlyNode: record.isOnlyNode,
        podSelector: settings.drainPodSelector,
        pods: record.hasListedPods ? record.pods : undefined,
      }, signal);
      return isDone
        ? { ...enter(Step.READY, clock.nowMs()), isDrained: true }
        : { pods: [...pods], hasListedPods: true, ...blockerOf(blocker) };
    }
    case "uncordon":
      await setCordoned(kubernetes, node, false, signal);
      return { cordoned: false };
  }
}

/** Sends the reboot, unless etcd needs the machine. The mutex is held only for these calls. */
async function requestReboot(
  { talos, clock, reboots }: ProcedurePorts & { readonly reboots: Reboots },
  { metadata: { id, labels } }: Member,
  { target, request, settings, findEtcd }: Facts,
  signal: AbortSignal,
): Promise<Reason | undefined> {
  if (target === undefined) return DisruptionReason.RebootInProgress("the machine is unreachable");
  const isPowerCycle = request?.spec.powerCycle || settings.rebootMode === "powercycle";
  const send = () => talos.reboot(target, { signal, isPowerCycle }).then(() => undefined);
  if (!(LABEL_CONTROL_PLANE_ROLE in labels)) return await send();
  return await withEtcdMutex(talos, labels[LABEL_CLUSTER] ?? "", async () => {
    const etcd = await findEtcd();
    const refusal = etcd &&
      await checkEtcd(talos, { kind: "leaves", machine: id, ...etcd }, { signal });
    if (refusal !== undefined) return storedReason(refusal.reasonCode, refusal.reason);
    const untilMs = clock.nowMs() + GOES_DOWN_MS;
    reboots.set(id, target.boot);
    markUnavailable(talos, {
      machine: id,
      isPending: () => reboots.get(id) === target.boot && clock.nowMs() < untilMs,
    });
    return await send();
  });
}
