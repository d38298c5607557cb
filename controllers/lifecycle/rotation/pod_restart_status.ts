// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Restarts kube-proxy, the CNI, CoreDNS and this server's pods during a Kubernetes CA rotation.
 *
 * Pods read `ca.crt` when they start, and Talos up to 1.14 puts only the issuing CA into it. So they
 * restart after the control planes have switched, and the probes take their baseline before that.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Reason } from "../../../lib/base/reason.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import type { FactsOf } from "../../../lib/cosi/inputs.ts";
import { type Plan, type Wait, wait, type Write } from "../../../lib/cosi/plan.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { RotationStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  MachineProbesSchema,
  type PodRestartStatusSpec as Spec,
  PodRestartStatusSpec_Phase as Phase,
  PodRestartStatusSpecSchema,
} from "../../../proto/gen/batuta/rotation_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { PodRestartStatus } from "../../../resources/rotation/rotation.ts";
import { findKubernetesTarget } from "../../shared/kubernetes_target.ts";
import { HEALTH_POLL_MS } from "../../rollout/gate/gate.ts";
import { findWriteBlocker } from "../../kubernetes/write_blocker.ts";
import {
  isOwnProbeUntested,
  lacksBaseline,
  messageOf,
  withoutSkipped,
} from "../../safety/probes/results.ts";
import { createProbeRunner, PROBE_POLL_MS, type ProbeRunner } from "../../safety/probes/runner.ts";
import { findWork, INPUTS, type PodRestartPorts, type Work } from "./pod_restart_facts.ts";
import { planRestart, type RestartStep } from "./restart_plan.ts";
import { KUBE_PROXY } from "./system_pods.ts";
import { createBaselineReader } from "../../rollout/gate/preflight.ts";

type WorkOf<Kind> = Extract<Work, { kind: Kind }>;
type Action =
  & { readonly spec: Spec }
  & (WorkOf<"baseline"> | WorkOf<"restart"> & { readonly step: RestartStep });
type Changes = Partial<Omit<Spec, "$typeName" | "$unknown">>;

/** Other pods are listed at this interval, and for this long after the switch, in ms. */
const [REPORT_EVERY_MS, REPORT_MS] = [60_000, 24 * 3_600_000];
const MAX_NAMED = 100;

const { CARotationBlocked, CARotationInProgress, PodRestartStalled, PodsPredateCA } =
  OperationReason;

export function podRestartStatusController(ports: PodRestartPorts): Controller {
  const readBaseline = createBaselineReader(ports);
  const runner = createProbeRunner(ports, "rotation");
  return defineController({
    name: "rotation.PodRestartStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: PodRestartStatus,
    gather: async (cluster, reader, { inputs, signal }) => {
      const [spec, nowMs] = [specOf(inputs), ports.clock.nowMs()];
      const isDue = spec?.phase === Phase.DONE
        ? spec.oldPodCount > 0 && nowMs - instantMs(spec.switched) < REPORT_MS
        : spec?.phase === Phase.RESTARTING || inputs.stored?.spec.awaitsPods;
      const hold = isDue && spec?.phase !== Phase.DONE
        ? findRestartHold({ ...inputs, nowMs })
        : undefined;
      const target = isDue && !hold
        ? await findKubernetesTarget(cluster.metadata.id, reader)
        : undefined;
      const work = spec && target &&
        await findWork(spec, { ...inputs, ports, readBaseline, target, reader, signal })
          .catch((error): Work => ({ kind: "wait", text: messageOf(error, signal) }));
      return { spec, hold, target, work, nowMs };
    },
    plan: ({ metadata }, facts): Plan<typeof PodRestartStatus, Action> => {
      const { spec, hold, work, maintenance, nowMs } = facts;
      if (spec === undefined) return { kind: "destroy", reason: "no rotation has restarted pods" };
      const labels = { [LABEL_CLUSTER]: metadata.id };
      if (work === undefined) return hold ?? { kind: "write", labels, spec };
      return {
        labels,
        ...planWork(spec, work, { nowMs, skipped: maintenance?.spec.skippedProbes }),
      };
    },
    act: async (_cluster, action, { facts: { target }, signal }) =>
      action.kind === "baseline"
        ? await takeBaseline(runner, action, signal)
        : target && await restartPods({ ...ports, runner, target }, action, signal),
  });
}

/**
 * Once the control planes have switched, Service routing is frozen until the restarts. They finish
 * that change, so an ordinary pause does not hold them.
 */
function findRestartHold(
  facts: FactsOf<typeof INPUTS> & Parameters<typeof findWriteBlocker>[0],
): Wait | undefined {
  const { stored, holds } = facts;
  if (stored?.spec.rotationStep !== RotationStep.ISSUE_FIRST) return findWriteBlocker(facts);
  const hold = findHold(holds, "finishRotation", { machine: holds.restore?.pending[0] });
  return hold && wait(hold.blocker);
}

/** The stored status, or a new one if a later rotation waits for it. */
function specOf({ stored, current }: FactsOf<typeof INPUTS>): Spec | undefined {
  const rotation = stored?.spec.started.k8s?.request ?? "";
  return stored?.spec.awaitsPods && current?.spec.rotation !== rotation
    ? create(PodRestartStatusSpecSchema, { rotation })
    : current?.spec;
}

/** The rotation reports the reason. */
function reasonOf(reason: Reason | undefined): Changes {
  return reason ? { reason: reason.message, reasonCode: reason.code } : {};
}

function planWork(
  before: Spec,
  work: Work,
  { nowMs, skipped }: { readonly nowMs: number; readonly skipped: readonly string[] | undefined },
): Write<typeof PodRestartStatus, Action> {
  const write = (changes: Changes, retryAfterMs = HEALTH_POLL_MS) =>
    ({ kind: "write", spec: { ...before, ...changes }, retryAfterMs }) as const;
  switch (work.kind) {
    case "wait":
      return before.phase === Phase.DONE
        ? write({}, REPORT_EVERY_MS)
        : write(reasonOf(CARotationInProgress(work.text)));
    case "blocked":
      return write(reasonOf(CARotationBlocked(work.text)));
    case "baseline": {
      const waiting = CARotationInProgress(`probing the pod network of ${work.subject.node.name}`);
      return { ...write(reasonOf(waiting), PROBE_POLL_MS), action: { ...work, spec: before } };
    }
    case "prepared":
      return write({ phase: Phase.PREPARED, reason: "" });
    case "list":
      return write({
        ...withProbes(before, work),
        phase: Phase.RESTARTING,
        switched: timestampFromMs(nowMs),
      }, 0);
    case "restart": {
      const probes = withoutSkipped(work.restart.probes, skipped);
      const step = planRestart({ ...work.restart, probes }, work);
      const restarts = before.restarts.flatMap((each) =>
        each === work.restart ? step.restart ?? [] : each
      );
      const plan = write(
        { restarts, ...reasonOf(step.waiting) },
        step.waiting ? HEALTH_POLL_MS : 0,
      );
      return { ...plan, action: { ...work, step, spec: plan.spec } };
    }
    case "report": {
      const clients = work.pods.filter(({ isClient }) => isClient).map(({ name }) => name);
      const oldPods = work.pods.slice(0, MAX_NAMED).map(({ name }) => name);
      const done = { phase: Phase.DONE, restarts: [], reason: "", reasonCode: "" };
      return {
        ...write({ ...done, oldPods, oldPodCount: work.pods.length }, REPORT_EVERY_MS),
        ...clients.length > 0 && { waiting: PodsPredateCA(listedNames(clients)) },
      };
    }
  }
}

/** A node's Services are tested after its DaemonSet pods, and DNS after each pod of a Deployment. */
function withProbes({ baselines }: Spec, work: WorkOf<"list">): Changes {
  const byMachine = new Map(baselines.map(({ machine, probes }) => [machine, probes]));
  const restarts = work.restarts.map((restart) => ({
    ...restart,
    probes: (byMachine.get(restart.machine) ?? []).filter(({ kind }) =>
      restart.isDaemon !== (kind === "dns")
    ),
  }));
  const untested = restarts.filter(({ probes }) =>
    probes.length === 0 || probes.some(isOwnProbeUntested)
  );
  return { restarts, baselines: [], untestedNodes: [...new Set(untested.map(({ node }) => node))] };
}

async function takeBaseline(
  runner: ProbeRunner,
  { spec, subject, probes: due }: Action & { kind: "baseline" },
  signal: AbortSignal,
): Promise<Changes> {
  const machine = subject.node.target.machineId;
  const probes = await runner.run(
    { kind: "baseline", probes: due, run: spec.rotation },
    subject,
    signal,
  );
  if (!probes.some(lacksBaseline)) await runner.cleanUp(subject, signal);
  const others = spec.baselines.filter((each) => each.machine !== machine);
  return { baselines: [...others, create(MachineProbesSchema, { machine, probes })] };
}

async function restartPods(
  { kubernetes, runner, target }: PodRestartPorts & {
    readonly runner: ProbeRunner;
    readonly target: KubernetesTarget;
  },
  { spec, subject, pods, step: { restart, evict, runsProbes } }: Action & { kind: "restart" },
  signal: AbortSignal,
): Promise<Changes> {
  if (evict !== undefined) {
    const result = await kubernetes.evict(target, evict, { signal });
    if (result.kind === "evicted") return {};
    return reasonOf(
      PodRestartStalled(`cannot evict ${evict.namespace}/${evict.name}: ${result.reason}`),
    );
  }
  // Nothing shows when a new kube-proxy has synchronized, so this is repeated. If a policy forbids
  // it, the probe of that Service decides.
  if (pods.some(({ workload }) => workload === KUBE_PROXY)) {
    await kubernetes.resyncApiService(target, { signal }).catch((error) =>
      messageOf(error, signal)
    );
  }
  if (restart === undefined) await runner.cleanUp(subject, signal);
  if (!runsProbes || restart === undefined || subject === undefined) return {};
  const run = String(instantMs(restart.since));
  const probes = await runner.run({ kind: "result", probes: restart.probes, run }, subject, signal);
  return { restarts: spec.restarts.map((each) => each === restart ? { ...each, probes } : each) };
}
