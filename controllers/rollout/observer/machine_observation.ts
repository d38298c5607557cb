// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The observer: the one controller that follows the health of a changed machine, whatever changed it.
 *
 * It observes from the operation's last call, through the health gate and the rest of the rollout,
 * until a while after it. A machine that has passed is polled only if it is in the sample of its set.
 * The others are observed when they report a problem. An unchanged machine costs nothing.
 *
 * @module
 */

import { momentOf } from "../../../lib/base/listening.ts";
import {
  type MachineObservationSpec,
  MachineObservationSpec_Operation as Operation,
  MachineObservationSpec_Phase as Phase,
} from "../../../proto/gen/batuta/observation_pb.ts";
import { type Probe, Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { assess, type Assessment, type Question, type Series } from "../gate/assessment.ts";
import {
  type Change,
  CHANGE_INPUTS,
  type ChangeFacts,
  isAfterGate,
  isSampled,
  listOpenChanges,
  selectChange,
} from "./changes.ts";
import { advanceHistory, hasRecentFault, type History } from "./history.ts";
import { hasOwnFailure, nextObservation, type ObservationFacts } from "./observation_plan.ts";
import { HEALTH_POLL_MS, HEALTH_SOURCES, type HealthPorts, type Observing } from "../gate/gate.ts";
import { isTalosReady } from "../gate/return_plan.ts";
import { createAlarms } from "./alarms.ts";
import { areOthersReady } from "./other_nodes.ts";
import { isFailedPhase } from "./phases.ts";
import { findRename, SESSION } from "./verdict.ts";
import { regressions } from "../../safety/evidence/checks.ts";
import { orNothing } from "../../safety/evidence/component_log.ts";
import { hasOtherChange } from "../../safety/evidence/other_changes.ts";
import { isOfHealthCheck } from "../../safety/probes/results.ts";
import { OBSERVED } from "../../shared/observed.ts";
import { TARGET } from "../../shared/talos_target.ts";
import { type Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  type FactsOf,
  group,
  narrowed,
  one,
  parent,
  partitioned,
  quiet,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { isExemptFromChecks, staysInCluster } from "../../../resources/cluster/member_state.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { lastRollouts } from "../../../resources/rollout/machine_rollouts.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import type { LogCalls } from "../../../talos/logs.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";

/** The external dependencies of the observer. */
export interface ObserverPorts extends HealthPorts {
  readonly talos: HealthPorts["talos"] & Pick<LogCalls, "readServiceExits">;
  readonly clock: Pick<Clock, "nowMs" | "sleep">;
}

/** These inputs are read only for a changed machine. */
const DETAILS = {
  member: narrowed(ClusterMachineStatus, (spec) => [spec?.ready, spec?.outOfService]),
  watch: partitioned(RolloutWatch, LABEL_CLUSTER, (spec) => ({
    own: spec?.machines.map(({ slot }) => [slot?.machine ?? "", true] as const) ?? [],
  })),
  problems: one(MachineProblems),
  records: quiet(one(MachineRolloutStatus)),
  isObserved: OBSERVED,
  session: SESSION,
  gateFailure: quiet(one(HealthGateFailure)),
  kubernetes: quiet(parent(KubernetesStatus, LABEL_CLUSTER)),
  disruptions: quiet(parent(ClusterDisruptions, LABEL_CLUSTER)),
  target: quiet(TARGET),
};

const INPUTS = { ...CHANGE_INPUTS, details: unread(group(DETAILS)), health: HEALTH_SOURCES };

/** The interval between two observations that let no machine pass, in ms. */
const WATCH_POLL_MS = 4_000;

/** The interval at which the timeouts of an unreachable machine are checked, in ms. */
const UNREACHABLE_POLL_MS = 10_000;

/** The least interval between two reads of the services' exits, in ms. */
const EXITS_POLL_MS = 2_500;

/** A failure after an upgrade stays reported for this long beyond the watch, in ms. */
const REPORT_MS = 60 * 60_000;

/** High, so that machines that do not answer delay no others. */
const CONCURRENCY = 64;

/** What this process remembers about a machine. */
interface Memory {
  /** The stabilization period of the change that the phase is about, and those of the other gates. */
  readonly series: ReadonlyMap<string, Series>;
  /** It was in the sample of its set when the rollout ended, or is the last machine of it. */
  readonly wasSampled: boolean;
  readonly history: (History & { readonly key: string; readonly exitsReadMs: number }) | undefined;
}

interface Facts extends ChangeFacts, FactsOf<typeof DETAILS>, Observing {
  readonly ports: ObserverPorts;
  readonly open: readonly Change[];
  readonly change: Change;
  readonly memory: Memory | undefined;
  readonly onChange: () => void;
}

export function machineObservationController(ports: ObserverPorts): Controller {
  const memories = new Map<string, Memory>();
  const alarms = createAlarms(ports.clock);
  return defineController({
    name: "rollout.MachineObservationController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: MachineObservation,
    keepsPrimary: false,
    plansTeardown: true,
    isEager: true,
    concurrency: CONCURRENCY,
    listen: alarms.listen,
    gather: async (machine, reader, options) => {
      const { id, phase } = machine.metadata;
      const state = { ...options.inputs, id, ...momentOf(ports.clock) };
      const open = listOpenChanges(state);
      const change = phase === "running" ? selectChange(open, state) : undefined;
      const facts = change && {
        ...state,
        ...await readInputs(DETAILS, machine, reader),
        open,
        change,
        ports,
        reader,
        signal: options.signal,
        memory: memories.get(id),
        onChange: () => alarms.raise(id),
      };
      if (facts === undefined || hasEnded(facts)) {
        memories.delete(id);
        return { found: undefined };
      }
      const { memory, observed } = await observeChanges(facts);
      memories.set(id, memory);
      return { found: { facts, observed } };
    },
    plan: ({ metadata: { labels } }, { found }) => {
      if (found === undefined) {
        return { kind: "destroy", reason: "the machine has not been changed lately" };
      }
      const spec = nextObservation(found.observed);
      const retryAfterMs = nextPollMs(spec, found.observed, found.facts);
      const rename = findRename(spec);
      return {
        kind: "write",
        labels,
        spec,
        ...rename && { waiting: RolloutReason.NodeRenamed(rename.before, rename.now) },
        ...Number.isFinite(retryAfterMs) && { retryAfterMs },
      };
    },
  });
}

/** A baseline describes one boot, so a reboot after the rollout ends the observation early. */
function hasEnded(facts: Facts): boolean {
  const { observation, change, open, boot, nowMs } = facts;
  if (change.stage !== "afterRollout" || open.length > 0) return false;
  if (observation?.until === undefined || hasOwnFailure(observation)) return false;
  if (observation.gatedBoot !== boot) return true;
  const isReported = observation.failure !== undefined && staysSampled(facts);
  return nowMs >= instantMs(observation.until) + (isReported ? REPORT_MS : 0) && !isWatched(facts);
}

function isWatched({ id, watch }: Facts): boolean {
  return watch?.spec.machines.some(({ slot }) => slot?.machine === id) === true;
}

function isHealthy(spec: MachineObservationSpec | undefined): boolean {
  return spec === undefined || (spec.phase === Phase.PASSED && spec.failedChecks.length === 0);
}

/** A planned absence, or a session that is not up yet, neither proves nor ends a failure. */
function isSuspended({ change, member, live, isObserved }: Facts): boolean {
  const isOutOfService = isExemptFromChecks(member);
  if (!isAfterGate(change.stage)) {
    return isOutOfService && live?.stage !== Stage.MACHINE_STAGE_RUNNING;
  }
  const isLeaving = member !== undefined && !staysInCluster(member);
  return isOutOfService || isLeaving || !isObserved;
}

/** Whether a machine that has left the health gate is observed at intervals. */
function isPolled(
  spec: MachineObservationSpec | undefined,
  history: History | undefined,
  facts: Facts,
): boolean {
  return !isHealthy(spec) || hasRecentFault(history) || isSampled(facts) || isWatched(facts) ||
    facts.change.stage === "afterRollout" && staysSampled(facts);
}

/** A set forgets its sample with the rollout, and the RolloutWatch has one only for patches. */
function staysSampled(facts: Facts): boolean {
  const { id, change, memory, set } = facts;
  if (change.stage === "afterRollout") {
    return memory?.wasSampled === true && !isOtherConfigChange(facts);
  }
  if (change.slotNumber === 0n || change.operation === Operation.REBOOT) return false;
  return isSampled(facts) || set?.spec.slots.some(({ machine }) => machine === id) === true;
}

function isOtherConfigChange({ change, records }: Facts): boolean {
  return change.operation === Operation.CONFIG &&
    !lastRollouts(records?.spec).some((key) => key.startsWith(`${Kind[Kind.KUBERNETES]}/`));
}

function isDue(facts: Facts): boolean {
  const { change: { stage }, observation, memory, live, member } = facts;
  if (stage === "preparing" || isSuspended(facts)) return false;
  if (!isAfterGate(stage)) return true;
  const looksUnready = !isTalosReady(live) || member?.spec.ready === false;
  const hasProblem = Boolean(facts.problems?.spec.problems.length);
  return looksUnready || hasProblem || isPolled(observation, memory?.history, facts);
}

/** Observes the machine once for each baseline that it is compared with. */
async function observeChanges(
  facts: Facts,
): Promise<{ memory: Memory; observed: ObservationFacts }> {
  const { id, open, change, memory, observation: stored, ports } = facts;
  const series = new Map<string, Series>();
  const assessFor = async (each: Change): Promise<Assessment> => {
    const key = each === change ? "phase" : Operation[each.operation];
    const assessment = await assess(
      id,
      questionOf(each, memory?.series.get(key), facts),
      memory?.series.get(key),
      facts,
    );
    series.set(key, assessment.series);
    return assessment;
  };
  const gates = await Promise.all(
    open.filter(({ gate }) => gate).map(async (each) => ({
      change: each,
      assessment: await assessFor(each),
    })),
  );
  const assessment = isDue(facts)
    ? gates.find((gate) => gate.change === change)?.assessment ?? await assessFor(change)
    : undefined;
  const probe = findFailedProbe(facts);
  const subject = { machine: id, cluster: facts.config?.metadata.labels[LABEL_CLUSTER] ?? "" };
  const history = await extendHistory(assessment, probe, facts);
  return {
    memory: { series, history, wasSampled: staysSampled(facts) },
    observed: {
      stored,
      change,
      assessment,
      history,
      gates,
      probe,
      isProbeUncertain: probe && isOfHealthCheck(probe) &&
        await hasOtherChange(subject, change.baseline?.healthChecks, facts.reader),
      isPreparing: open.some(({ stage }) => stage === "preparing"),
      boot: facts.boot,
      session: facts.session,
      ...momentOf(ports.clock),
    },
  };
}

function questionOf(change: Change, last: Series | undefined, facts: Facts): Question {
  const { stage, gate, tolerated, baseline, impact } = change;
  if (gate !== undefined) {
    return {
      call: `${gate.operation} ${gate.call}`,
      tolerated,
      baseline,
      impact,
      overlapsProbes: impact !== undefined && Boolean(facts.verification?.spec.probes.length),
      onChange: facts.onChange,
    };
  }
  if (stage === "rebooting") return { call: stage, tolerated };
  return {
    // The stabilization period of the gate goes on.
    call: last?.call ?? "",
    tolerated,
    // The rollout has judged the room for workloads. Later, only users and other changes take it away.
    baseline: baseline && stage === "afterRollout"
      ? { ...baseline, scheduling: undefined }
      : baseline,
    hasPassed: isHealthy(facts.observation),
  };
}

function findFailedProbe({ change, verification }: Facts): Probe | undefined {
  if (verification?.spec.configSha256 !== change.change) return undefined;
  return verification.spec.probes.find(({ baseline, result }) =>
    baseline === Result.PASSED && result === Result.FAILED
  );
}

async function extendHistory(
  assessment: Assessment | undefined,
  probe: Probe | undefined,
  facts: Facts,
): Promise<Memory["history"]> {
  const { id, change, memory, live, target, ports, signal } = facts;
  const { stage, tolerated } = change;
  if (stage === "preparing" || stage === "rebooting" || isSuspended(facts)) return undefined;
  const key = `${change.operation} ${change.change} ${facts.boot}`;
  const before = memory?.history?.key === key ? memory.history : undefined;
  if (assessment === undefined) return before;
  const { evidence: { components }, observation, series: { observedMs: nowMs } } = assessment;
  const { staticPods: pods = [], nodename, kubelet } = typeof components === "string"
    ? {}
    : components;
  // The first read tells the earlier exits from those that follow the change.
  const mayExit = before === undefined || regressions(observation.findings, tolerated).length > 0;
  const { exitsReadMs = -Infinity } = before ?? {};
  const readsExits = mayExit && Math.abs(nowMs - exitsReadMs) >= EXITS_POLL_MS;
  const exits = readsExits && live && target
    ? await orNothing(ports.talos.readServiceExits(target, { signal }), signal)
    : undefined;
  const sample = {
    ...observation,
    exits,
    pods,
    isKubeletUnhealthy: kubelet?.isHealthy === false,
    // After the gate, the other Nodes may have the same change.
    areOthersReady: isAfterGate(stage) || areOthersReady(nodename, facts.kubernetes?.spec.nodes),
  };
  const hadFailed = isFailedPhase(facts.observation?.phase) || facts.gateFailure !== undefined;
  const history = advanceHistory(before, sample, {
    stage,
    tolerated,
    beginsInRecovery: change.restarts || hadFailed || isAfterGate(stage),
    isRunning: live?.stage === Stage.MACHINE_STAGE_RUNNING,
    hasFailedProbe: probe !== undefined,
    isDisturbed: facts.disruptions?.spec.grants.some(({ machine }) => machine !== id) === true,
    nowMs,
  });
  return { ...history, key, exitsReadMs: readsExits ? nowMs : exitsReadMs };
}

/** The time until the next observation; infinite if only an event makes one due. */
function nextPollMs(
  spec: MachineObservationSpec,
  { gates, assessment, history, nowMs }: ObservationFacts,
  facts: Facts,
): number {
  const intervals = gates.map((gate) => gatePollMs(gate.assessment));
  const { stage } = facts.change;
  if (stage === "rebooting") intervals.push(UNREACHABLE_POLL_MS);
  if (isAfterGate(stage) && isPolled(spec, history, facts)) {
    intervals.push(facts.live === undefined ? UNREACHABLE_POLL_MS : WATCH_POLL_MS);
    const mayPassSoon = spec.isStabilizing && spec.failure === undefined;
    if (mayPassSoon) intervals.push(assessment?.remainingMs || HEALTH_POLL_MS);
  }
  if (spec.until !== undefined) {
    intervals.push(Math.max(instantMs(spec.until) - nowMs, UNREACHABLE_POLL_MS));
  }
  return Math.min(...intervals);
}

function gatePollMs({ evidence, verdict, isWatched, remainingMs, overlapMs }: Assessment): number {
  if (evidence.live === undefined) return UNREACHABLE_POLL_MS;
  if (remainingMs === 0) return verdict.isOverdue ? EXITS_POLL_MS : HEALTH_POLL_MS;
  // Watches report each change of a worker. The health of etcd and the API server needs calls.
  const isWokenByEvents = isWatched && !evidence.isControlPlane;
  const nextStepMs = remainingMs > overlapMs ? remainingMs - overlapMs : remainingMs;
  return Math.min(nextStepMs, isWokenByEvents ? WATCH_POLL_MS : HEALTH_POLL_MS);
}
