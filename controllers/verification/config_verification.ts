// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tests the configuration changes of a machine that take effect only later: for new containers or
 * connections, or at the next boot. The controller that applies the configuration waits for the
 * result (`admission.ts`).
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";
import { type Controller, defineController } from "../../cosi/controller.ts";
import {
  derived,
  every,
  type FactsOf,
  first,
  type GatherOptions,
  lookup,
  one,
  parent,
  quiet,
  type ReaderOf,
} from "../../cosi/inputs.ts";
import type { Resource } from "../../cosi/resource.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  type Probe,
  Probe_Result as Result,
} from "../../proto/gen/batuta/verification_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import { ClusterMachineConfig } from "../../resources/config/cluster_machine_config.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/cluster_machine_config_status.ts";
import { ClusterCanaries, ConfigVerification } from "../../resources/config/config_verification.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_NODE_NAME,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { MachineStatus } from "../../resources/machine/machine_status.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { RiskPolicy } from "../../resources/risk/risk.ts";
import { findKubernetesTarget } from "../cluster/kubernetes_target.ts";
import { documentsOf } from "../config/apply/config_text.ts";
import { isTalosReady } from "../config/apply/return_plan.ts";
import { type Check, regressions } from "../health/checks.ts";
import {
  createHealthGate,
  HEALTH_SOURCES,
  type HealthGate,
  type HealthPorts,
} from "../health/gate.ts";
import { CONFIG_RISK_SOURCES, findConfigHold } from "../risk/config/machine_facts.ts";
import { SLOT_STATE } from "../rollout/slot_state.ts";
import { LIVE_STATUS } from "../talos/live_status.ts";
import { BOOT, findTarget, OTHER_TARGETS, TARGET } from "../talos/target.ts";
import { isDispensable } from "./deferred.ts";
import { listProbes, type Outcome, type ProbeNode, type ProbePorts, runProbes } from "./probes.ts";
import {
  hasFailed,
  isOpen,
  planVerification,
  progressOf,
  type VerificationAction,
  type VerificationFacts,
} from "./verification_plan.ts";

/** The external dependencies of this controller. */
export type VerificationPorts = HealthPorts & ProbePorts & { readonly clock: Clock };

type Member = Resource<typeof ClusterMachine>;

const INPUTS = {
  config: one(ClusterMachineConfig),
  applied: one(ClusterMachineConfigStatus),
  current: one(ConfigVerification),
  canaries: parent(ClusterCanaries, LABEL_CLUSTER),
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
  slotState: SLOT_STATE,
  live: LIVE_STATUS,
  boot: BOOT,
  target: quiet(TARGET),
  talosVersion: quiet(
    derived({ own: one(MachineStatus) }, ({ own }) => own?.spec.talosVersion ?? ""),
  ),
  hasCanaryReboots: quiet(
    derived({ policy: first(every(RiskPolicy)) }, ({ policy }) => !!policy?.spec.canaryReboots),
  ),
  health: HEALTH_SOURCES,
  risks: CONFIG_RISK_SOURCES,
  members: lookup(ClusterMachineStatus),
  peers: OTHER_TARGETS,
};

/** What a probe pod has not shown after this time has failed, in ms. */
const RUN_MS = 45_000;
/** How many other control planes connect to a control plane. */
const MAX_SOURCES = 4;
/** A machine that keeps failing one of these does not wait for a canary. */
const VITAL_CHECKS: readonly Check[] = ["kubelet", "etcd", "kube-apiserver-readyz"];

export function configVerificationController(ports: VerificationPorts): Controller {
  const gate = createHealthGate(ports);
  const runs: Runs = new Map();
  return defineController({
    name: "verification.ConfigVerificationController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: ConfigVerification,
    gather: async (machine, reader, options) => {
      const isNeeded = progressOf(options.inputs).isNeeded;
      if (!isNeeded) runs.delete(machine.metadata.id);
      const health = isNeeded ? await checkHealth(gate, machine, reader, options) : {};
      const holdsSlot = isNeeded && options.inputs.slotState.slot !== undefined;
      return {
        ...health,
        isRefused: isNeeded && !holdsSlot && await isRefused(machine, options.inputs, reader),
        ...holdsSlot ? await findNodes(machine, options.inputs, reader) : {},
        nowMs: ports.clock.nowMs(),
      } as Gathered;
    },
    plan: planVerification,
    act: async (_machine, action, { facts, signal }) => ({
      probes: await probe(ports, runs, action, facts, signal),
    }),
    finalize: ({ metadata }) => Promise.resolve(void runs.delete(metadata.id)),
  });
}

type Gathered =
  & Pick<VerificationFacts, "isBroken" | "isRefused" | "verdict" | "nowMs">
  & Partial<Awaited<ReturnType<typeof findNodes>>>;

/** The current run of each machine. After a server restart, a run starts again. */
type Runs = Map<string, { readonly key: string; readonly sinceMs: number }>;

/** Whether the machine is broken, and the verdict of the health gate once it has the change. */
export async function checkHealth(
  gate: HealthGate,
  { metadata: { id } }: Member,
  reader: ReaderOf<typeof INPUTS>,
  { inputs, signal }: GatherOptions<typeof INPUTS>,
): Promise<Pick<VerificationFacts, "isBroken" | "verdict">> {
  const { current, live, slotState: { slot, stoppedSlot } } = inputs;
  const { isApplied, isSettling, sha256 } = progressOf(inputs);
  const { phase, probes = [], configSha256 } = current?.spec ?? {};
  const isBroken = isSettling && probes.some(hasFailed);
  if (live === undefined) return { isBroken };
  if (isApplied) {
    if (phase === Phase.PASSED || !isSettling) return {};
    const change = { ...slot, change: sha256 };
    return { isBroken, verdict: await gate.check(id, change, reader, signal) };
  }
  const isPrepared = phase === Phase.VERIFYING && configSha256 === sha256;
  const isUnderTest = isSettling || stoppedSlot !== undefined;
  if (isBroken || isPrepared || !isUnderTest && isTalosReady(live)) return { isBroken };
  const { findings, isSettled } = await gate.baseline(id, reader, signal);
  // A stopped rollout gives slots only to the machines that it broke, so no canary could get one.
  const tolerated = isSettling ? [...slot?.tolerated ?? [], "node"] : stoppedSlot?.tolerated;
  const own = tolerated === undefined ? [] : regressions(findings, tolerated);
  const isDown = findings.some(({ check }) => VITAL_CHECKS.includes(check));
  return { isBroken: isSettled && (isDown || own.some(({ check }) => check !== "talos-api")) };
}

/** The others must not wait for a canary that cannot get the change. */
async function isRefused(
  machine: Member,
  { config, applied, current, canaries, boot }: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
): Promise<boolean> {
  const isCanary = canaries?.spec.canaries.some((each) => each.machine === machine.metadata.id);
  if (!isCanary && current?.spec.canaryRank !== 0) return false;
  const { lastConfigError, clusterMachineConfigVersion } = applied?.spec ?? {};
  if (lastConfigError && clusterMachineConfigVersion === String(config?.metadata.version)) {
    return true;
  }
  const hold = await findConfigHold(machine, { config, current: applied, boot }, reader);
  return hold !== undefined && hold.severity !== "progress";
}

/** The machine's node, and the ready machines that connect to it in its probes. */
async function findNodes(
  { metadata: { id, labels } }: Member,
  { target, current }: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
) {
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;
  const list = (more: Record<string, string>) =>
    reader.list(ClusterMachineStatus, { labels: { [LABEL_CLUSTER]: cluster, ...more } });
  const controlPlanes = await list({ [LABEL_CONTROL_PLANE_ROLE]: "" });
  const workers = isControlPlane
    ? (await list({})).filter(({ metadata }) => !(LABEL_CONTROL_PLANE_ROLE in metadata.labels))
    : [];
  const ready = (statuses: typeof controlPlanes, count: number) =>
    statuses.filter(({ metadata, spec }) => spec.ready && metadata.id !== id).slice(0, count);
  const sources =
    current?.spec.probes.some(({ kind }) => kind === "connect" || kind === "container")
      ? [...ready(controlPlanes, isControlPlane ? MAX_SOURCES : 1), ...ready(workers, 1)]
      : [];
  const peers: ProbeNode[] = [];
  for (const { metadata } of sources) {
    const machine = await reader.find(Machine, metadata.id);
    if (machine === undefined) continue;
    peers.push({
      name: metadata.labels[LABEL_NODE_NAME] ?? "",
      target: await findTarget(machine, reader),
      isControlPlane: LABEL_CONTROL_PLANE_ROLE in metadata.labels,
    });
  }
  const name = (await reader.find(ClusterMachineStatus, id))?.metadata.labels[LABEL_NODE_NAME] ??
    "";
  return {
    node: target && { name, target, isControlPlane },
    sources: peers,
    cluster: await findKubernetesTarget(cluster, reader),
    isDispensable: isDispensable(isControlPlane, controlPlanes),
  };
}

/** Performs an action, and returns all probes with their new results. */
async function probe(
  ports: VerificationPorts,
  runs: Runs,
  action: VerificationAction,
  facts: FactsOf<typeof INPUTS> & Gathered,
  signal: AbortSignal,
): Promise<Probe[]> {
  const { node, sources: peers = [], cluster, nowMs } = facts;
  if (node === undefined) return [...action.probes];
  if (action.kind === "list") {
    const documents = documentsOf(new TextDecoder().decode(facts.config?.spec.data)) ?? [];
    const added = await listProbes(ports, action.kinds, documents, { node, signal });
    return [...action.probes, ...added.map((each) => ({ ...each, baseline: action.baseline }))];
  }
  if (facts.live === undefined) return [...action.probes];
  const [id, key] = [node.target.machineId, `${action.kind} ${action.run}`];
  const { sinceMs = nowMs } = runs.get(id)?.key === key ? runs.get(id) ?? {} : {};
  runs.set(id, { key, sinceMs });
  const isBaseline = action.kind === "baseline";
  const due = (each: Probe) => isBaseline ? each.baseline === Result.PENDING : isOpen(each);
  const subject = { node, peers, cluster, signal, isOverdue: Math.abs(nowMs - sinceMs) >= RUN_MS };
  const outcomes = await runProbes(ports, action.probes.filter(due), {
    ...subject,
    mark: `${key} ${sinceMs}`,
  });
  // Other machines may become ready within the run.
  const isPending = ({ result }: Outcome) =>
    result === Result.PENDING || result === Result.UNKNOWN && !isBaseline && !subject.isOverdue;
  if (!outcomes.values().some(isPending)) runs.delete(id);
  return action.probes.map((each) => {
    const outcome = outcomes.get(each);
    if (outcome === undefined || isPending(outcome)) return each;
    if (!isBaseline) return { ...each, ...outcome };
    // What could not run before the change is tolerated like a failure.
    const baseline = outcome.result === Result.PASSED ? Result.PASSED : Result.FAILED;
    return { ...each, baseline, message: outcome.message };
  });
}
