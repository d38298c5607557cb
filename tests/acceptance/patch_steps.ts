// SPDX-License-Identifier: AGPL-3.0-or-later

/** The steps that roll out config patches: a good one, and bad ones that must be contained. @module */

import { deepStrictEqual, match, ok, rejects } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import {
  listNodes,
  machinesRunning,
  ofCluster,
  patchDocument,
  type StepContext,
  waitForHealthy,
} from "./cluster.ts";
import {
  apiServerFlag,
  type BadPatch,
  kubeletFlag,
  type PatchContent,
  renderPatch,
} from "./patches.ts";
import { listMachines, membersOf } from "./preflight.ts";

const OBSERVE_INTERVAL_MS = 3000;

/** The start of a cause in the output of `explain` that does not resolve by itself. */
const STOPPED = /^\W*(Blocked|Action required)/im;

function applyPatch(
  { ctl, plan }: StepContext,
  id: string,
  content: PatchContent,
  set?: BadPatch["set"],
): Promise<string> {
  return ctl(
    ["apply", "-f", "-"],
    patchDocument(plan, id, renderPatch(content, plan.talos.from), set),
  );
}

/** Restarts the kubelet of every machine, and the API server of every control plane. */
export async function rollOutGoodPatch(context: StepContext): Promise<void> {
  const { plan, eventually } = context;
  await applyPatch(context, `500-${plan.cluster}-good`, kubeletFlag("event-burst", "101"));
  await applyPatch(
    context,
    `501-${plan.cluster}-good`,
    apiServerFlag("event-ttl", "61m"),
    "control-planes",
  );
  const expected = { "event-burst": membersOf(plan), "event-ttl": plan.controlPlanes };
  for (const [flag, { length }] of Object.entries(expected)) {
    await eventually(`${length} machines run with --${flag}`, async () => {
      deepStrictEqual((await machinesRunning(context, flag)).length, length);
    });
  }
  await waitForHealthy(context);
}

/** Fails if the patch is on more than one machine, or more than one node is not Ready. */
async function checkContained(context: StepContext, { marker }: BadPatch): Promise<void> {
  const affected = await machinesRunning(context, marker);
  ok(affected.length <= 1, `the bad patch has reached ${affected.join(", ")}`);
  // The API probe reports an API that does not answer.
  const nodes = await listNodes(context).catch(() => []);
  const notReady = nodes.filter(({ isReady }) => !isReady).map(({ name }) => name);
  ok(notReady.length <= 1, `several nodes are not Ready: ${notReady.join(", ")}`);
}

/** Checks that a stopped rollout stays stopped and is no success, and that deleting the patch heals. */
async function observeAndRevert(context: StepContext, patch: BadPatch, id: string): Promise<void> {
  const { plan, ctl, eventually, options, signal } = context;
  const endMs = performance.now() + options.observeMs;
  do {
    await systemClock.sleep(Math.min(OBSERVE_INTERVAL_MS, options.observeMs), signal);
    await checkContained(context, patch);
  } while (performance.now() < endMs && !signal.aborted);
  await rejects(
    ctl(["cluster", "status", plan.cluster, "--timeout", "1s"]),
    /exited with 1/,
    "cluster status --wait reports success for a stopped rollout",
  );
  await ctl(["delete", "configpatch", id]);
  await eventually("no machine has the bad patch", async () => {
    deepStrictEqual(await machinesRunning(context, patch.marker), []);
  });
  await waitForHealthy(context);
}

/** Applies a bad patch, checks that the rollout stops at one machine and says why, then reverts it. */
export async function containBadPatch(context: StepContext, patch: BadPatch): Promise<void> {
  const { plan, ctl, eventually } = context;
  const id = `900-${plan.cluster}-${patch.name}`;
  await applyPatch(context, id, patch.content, patch.set);
  await eventually("the stopped rollout names the machine, component and patch", async () => {
    const affected = await machinesRunning(context, patch.marker);
    // The observation reports a patch that has spread.
    if (affected.length > 1) return;
    const [rollback] = await context.get("configrollbacks", ...ofCluster(plan));
    const first = affected[0] ?? rollback?.metadata.id;
    const machine = (await listMachines(context)).find(({ uuid }) => uuid === first);
    ok(machine !== undefined, "no machine has the patch yet");
    const explanation = await ctl(["explain", "cluster", plan.cluster]);
    for (const word of [machine.name, id]) {
      ok(explanation.includes(word), `"${word}" is missing from:\n${explanation}`);
    }
    match(explanation, patch.cause);
  });
  await observeAndRevert(context, patch, id);
}

/** Applies a patch that breaks nothing at once. It must be refused, or stop at the first machine. */
export async function containDeferredFailure(
  context: StepContext,
  patch: BadPatch,
): Promise<string> {
  const { plan, ctl, eventually } = context;
  // Messages quote the ID, so it must not name the cause.
  const id = `910-${plan.cluster}-deferred`;
  const refusal = await applyPatch(context, id, patch.content, patch.set).then(
    () => undefined,
    formatError,
  );
  if (refusal !== undefined) {
    // The output also has the diff, in which every patch names its own subject.
    match(refusal.replace(/^\s*[-+].*/gm, ""), patch.cause);
    const stored = await context.get("configpatches");
    ok(stored.every(({ metadata }) => metadata.id !== id), "the refused patch was stored");
    return "refused";
  }
  await eventually("the rollout stops and names the cause", async () => {
    if ((await machinesRunning(context, patch.marker)).length > 1) return;
    const explanation = await ctl(["explain", "cluster", plan.cluster]);
    match(explanation, STOPPED);
    match(explanation, patch.cause);
  });
  const { length } = await machinesRunning(context, patch.marker);
  await observeAndRevert(context, patch, id);
  return length === 0 ? "held back or rolled back" : "stopped at the first machine";
}
