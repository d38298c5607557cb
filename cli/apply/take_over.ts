// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finishes the nodes that an earlier run has left: makes an owed reboot, and judges each node by the
 * health gate and the probes, against the baseline in its mark.
 *
 * @module
 */

import { createStabilityCheck } from "../../controllers/rollout/gate/preflight.ts";
import { HEALTH_POLL_MS, type Observed } from "../../controllers/rollout/gate/gate.ts";
import {
  type Counters,
  countExits,
  findCrashLoop,
} from "../../controllers/safety/evidence/crash_loops.ts";
import { describeFailure, describeOpen, isOpen } from "../../controllers/safety/probes/results.ts";
import { createProbeRunner, nextRunMs } from "../../controllers/safety/probes/runner.ts";
import { findSubject, type ProbeSubject } from "../../controllers/safety/probes/subject.ts";
import { FAILED_MS, LOST_MS } from "../../controllers/safety/timers.ts";
import { findTarget } from "../../controllers/shared/talos_target.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { DisruptionPurpose } from "../../proto/gen/batuta/disruption_pb.ts";
import type { Probe } from "../../proto/gen/batuta/verification_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ConfigVerification } from "../../resources/config/config_verification.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { CheckReason } from "../../resources/reasons/check.ts";
import { adviceOf, withoutServerAdvice } from "./advice.ts";
import { attempt, interrupted, pause, stopped } from "./ending.ts";
import { follow } from "./follow.ts";
import { type Mark, owesReboot } from "./marks.ts";
import type { PlannedNode } from "./plan.ts";
import type { Rollout } from "./rollout.ts";

/** `own` leaves out the workloads and probes, which other nodes may break until they have their files. */
export type Scope = "own" | "all";

/** A probe that fails for this long has failed. */
const PROBE_FAILED_MS = 60_000;

async function reboot(run: Rollout, { id }: PlannedNode, boot: string): Promise<void> {
  await putResource(run.state, DisruptionRequest, {
    id,
    spec: { purpose: DisruptionPurpose.REBOOT, ticket: `owed-${boot}`, boot, overridesLock: true },
    labels: { [LABEL_CLUSTER]: run.cluster },
  });
  await follow(run, () => peekResource(run.state, DisruptionRequest, id) === undefined);
}

/** Calls `step` until it returns no reason. Returns the last reason if the time is up. */
async function poll(
  run: Rollout,
  step: () => Promise<
    { readonly reason: string; readonly endMs: number; readonly pauseMs: number }
  >,
): Promise<string> {
  while (true) {
    const { reason, endMs, pauseMs } = await step();
    if (reason === "" || run.clock.nowMs() >= endMs) return reason;
    if (run.interrupts() > 0) throw interrupted();
    await pause(run, pauseMs);
  }
}

/** Why the probes of a node do not pass; empty if they do. */
export async function findFailedProbe(
  run: Rollout,
  id: string,
  due: readonly Probe[],
): Promise<string> {
  const { state, reader, calls, clock, signal } = run;
  const machine = peekResource(state, ClusterMachine, id);
  let subject: ProbeSubject | undefined;
  // It has the name of the controller's objects, so it also removes those of the earlier run.
  const runner = createProbeRunner({ ...calls, clock }, "config");
  const startMs = clock.nowMs();
  let probes = due;
  const reason = await poll(run, async () => {
    subject ??= machine && await findSubject(machine, reader);
    if (subject === undefined) {
      const reason = "its probes cannot run, because its Node is unknown";
      return { reason, endMs: startMs + FAILED_MS, pauseMs: HEALTH_POLL_MS };
    }
    probes = await runner.run({ kind: "result", probes, run: String(startMs) }, subject, signal);
    return {
      reason: probes.some(isOpen) ? describeOpen(probes) : "",
      endMs: startMs + (describeFailure(probes) === "" ? FAILED_MS : PROBE_FAILED_MS),
      pauseMs: nextRunMs(probes),
    };
  });
  await runner.cleanUp(subject, signal);
  return reason;
}

/** Creates a function that adds an observation, and names the component that keeps exiting. */
function watchExits(run: Rollout, id: string, tolerated: readonly string[] = []) {
  const { state, reader, calls, clock, signal } = run;
  let counters: Counters = new Map();
  return async ({ evidence, observation: { findings } }: Observed): Promise<string | undefined> => {
    const machine = peekResource(state, Machine, id);
    const exits = machine && findings.length > 0
      ? await attempt(calls.talos.readServiceExits(await findTarget(machine, reader), { signal }))
      : undefined;
    const pods = typeof evidence.components === "string" ? [] : evidence.components.staticPods;
    const sample = { findings, pods, exits: exits instanceof Error ? undefined : exits };
    counters = countExits(counters, sample, clock.nowMs());
    return findCrashLoop(counters, tolerated);
  };
}

/** Why the node does not pass; empty if it does. */
async function findFailure(run: Rollout, id: string, mark: Mark, scope: Scope): Promise<string> {
  const { calls, clock, reader, signal, marker } = run;
  const before = run.signer.open(ConfigVerification.schema, mark.baseline);
  const { slot, probes = [] } = scope === "all" && before || {};
  const question = {
    call: "earlier run",
    tolerated: before?.slot?.tolerated,
    baseline: slot?.baseline,
  };
  const check = createStabilityCheck({ ...calls, clock });
  const findLooping = watchExits(run, id, question.tolerated);
  const endMs = clock.nowMs() + (mark.boot === "" ? FAILED_MS : LOST_MS);
  const failure = await poll(run, async () => {
    const assessment = await check(id, question, reader, signal);
    const { verdict, series, evidence } = assessment;
    const looping = await findLooping(assessment);
    if (looping) return { reason: `${looping} keeps exiting`, endMs: -Infinity, pauseMs: 0 };
    // The evicted pods may have no other place, and the gate waits for them.
    if (series.progress.noWorse || evidence.live?.status?.ready) await marker.uncordon([id]);
    const reason = verdict.isPassed ? verdict.awaited ?? "" : verdict.reason;
    return { reason, endMs, pauseMs: HEALTH_POLL_MS };
  });
  return failure || (probes.length === 0 ? "" : await findFailedProbe(run, id, probes));
}

/** @throws Ending if the node fails. */
export async function takeOver(
  run: Rollout,
  node: PlannedNode,
  mark: Mark,
  scope: Scope,
): Promise<void> {
  const { display, marker, plan, state } = run;
  const boot = peekResource(state, Link, node.id)?.spec.nodePublicKey ?? node.boot;
  if (owesReboot({ ...node, boot }, mark)) await reboot(run, node, boot);
  const { code } = CheckReason.NodeUnverified;
  if (!plan.acceptedCodes.has(code)) {
    display.note(`${node.name}: verifying the change of an unfinished run`);
    const failure = withoutServerAdvice(await findFailure(run, node.id, mark, scope));
    if (failure !== "") {
      display.note(`Next step: ${adviceOf(code)}`);
      throw stopped(`${node.name} fails after the change of an unfinished run: ${failure}`);
    }
  }
  await marker.uncordon([node.id]);
  if (scope === "own") return;
  display.note(`${node.name}: done`);
  marker.forget(node.id);
  await marker.sync();
}
