// SPDX-License-Identifier: AGPL-3.0-or-later

/** Rolls patches out on real nodes, checks their outcomes, and prints what they cost. @module */

import { deepStrictEqual, fail, match, ok, rejects } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { ClusterProbeStatus } from "../../resources/config/config_verification.ts";
import { HealthGateFailure } from "../../resources/config/health_gate_failure.ts";
import { RolloutWatch } from "../../resources/config/rollout_watch.ts";
import { describeRequests } from "../acceptance/application.ts";
import { MACHINES, type RealCluster, TIMEOUT_MINUTES } from "./cluster.ts";

/** A config patch, and what must become of it. */
export interface Trial {
  readonly name: string;
  readonly patch: string;
  /** The whole cluster by default. */
  readonly scope?: keyof typeof SCOPES;
  /** The risk that must hold the patch. The trial accepts it, so that only the health gate is left. */
  readonly risk?: RegExp;
  /** `held` leaves the risk unaccepted, for a harm that these nodes cannot show. */
  readonly outcome: "refused" | "held" | "rolled back" | "rolled out";
  /** How many machines a patch that is rolled back may reach; one by default. */
  readonly reaches?: number;
  /** Must match the refusal, the failure, or after a rollout the Nodes as JSON. */
  readonly evidence?: RegExp;
  /** The drain of the canary must keep every request to the application from failing. */
  readonly costsNoRequest?: boolean;
}

const SCOPES = {
  cluster: { flags: [], machines: 3 },
  workers: { flags: ["--set=workers"], machines: 2 },
  "control plane": { flags: ["--set=control-planes"], machines: 1 },
  "one worker": { flags: [`--machine=${MACHINES[2]}`], machines: 1 },
} as const;

/** A lasting fault becomes an alarm well within this time. */
const WATCHED_MS = 120_000;

/** Runs each trial as a step. `BATUTA_PATCHES` selects them with a regular expression. */
export async function runTrials(
  t: Deno.TestContext,
  cluster: RealCluster,
  trials: readonly Trial[],
): Promise<void> {
  const selected = new RegExp(Deno.env.get("BATUTA_PATCHES") ?? "");
  for (const trial of trials.filter(({ name }) => selected.test(name))) {
    const hasPassed = await t.step(`${trial.name} is ${trial.outcome}`, async () => {
      await runTrial(cluster, trial).catch(async (error) => {
        console.log(formatError(error), await cluster.ctl(["explain", "cluster", "lab"]));
        throw error;
      });
    });
    if (!hasPassed || trial.outcome === "rolled back") await withdraw(cluster, trial);
  }
}

/** Creates the patch, and checks its outcome. The patch stays. */
export async function runTrial(cluster: RealCluster, trial: Trial): Promise<void> {
  const { name, patch, scope = "cluster", risk, outcome, evidence = /./ } = trial;
  const create = (...more: string[]): Promise<string> =>
    cluster.ctl(
      ["patch", "create", name, "-c", "lab", "-f", "-", "--yes", ...SCOPES[scope].flags, ...more],
      patch,
    ).then(() => "", formatError);
  const changed = await trackChanges(cluster);
  cluster.application.collect();
  let refusal = await create();
  const held = refusal;
  if (outcome !== "held" && acceptanceOf(refusal).length > 0) {
    refusal = await create(...acceptanceOf(refusal));
  }
  if (outcome === "refused" || outcome === "held") {
    match(refusal, risk ?? evidence);
    return ok(!await isStored(cluster, trial), "the patch was stored");
  }
  deepStrictEqual(refusal, "");
  const report = await (outcome === "rolled out" ? rollsOut : rollsBack)(cluster, trial, changed);
  const requests = cluster.application.collect();
  console.log(`${name}: ${report}; ${describeRequests(requests)}`);
  if (trial.costsNoRequest) {
    ok(requests.requests > 0 && requests.failed === 0, "requests have failed");
  }
  match(held, risk ?? /^$/);
}

function acceptanceOf(refusal: string): string[] {
  return [...new Set(refusal.match(/\blab-[0-9a-f]{10}\b/g))].map((id) => `--accept-risk=${id}`);
}

async function isStored({ state }: RealCluster, { name }: Trial): Promise<boolean> {
  const patches = await findResources(state, ConfigPatch);
  return patches.some(({ metadata }) => metadata.annotations.name === name);
}

/** Reads the machines, and returns when each was first seen with another configuration. */
type Changes = () => Promise<number[]>;

async function trackChanges({ state }: RealCluster): Promise<Changes> {
  const read = async (): Promise<string[]> =>
    (await findResources(state, ClusterMachineConfigStatus))
      .map(({ spec }) => spec.clusterMachineConfigSha256);
  const [before, changedMs] = [await read(), new Map<number, number>()];
  return async () => {
    for (const [at, hash] of (await read()).entries()) {
      if (hash !== before[at] && !changedMs.has(at)) changedMs.set(at, Date.now());
    }
    return [...changedMs.values()];
  };
}

/** Unlike `eventually`, fails at the first error. */
async function poll<T>(goal: string, find: () => Promise<T | undefined | false>): Promise<T> {
  for (const endMs = Date.now() + TIMEOUT_MINUTES * 60_000;; await systemClock.sleep(1_000)) {
    const found = await find();
    if (found) return found;
    ok(Date.now() < endMs, `Timed out waiting until ${goal}`);
  }
}

function secondsSince(startMs: number): string {
  return `${Math.round((Date.now() - startMs) / 1000)} s`;
}

async function rollsBack(cluster: RealCluster, trial: Trial, changed: Changes): Promise<string> {
  const createdMs = Date.now();
  const rollback = async () => {
    ok((await changed()).length <= (trial.reaches ?? 1), "the patch has reached a further machine");
    return (await findResources(cluster.state, ConfigRollback))[0]?.spec;
  };
  const { failure, skipReason } = await poll("the failure is detected", rollback);
  const [detectedMs, detection] = [Date.now(), secondsSince((await changed())[0] ?? createdMs)];
  const cause = [failure?.summary, failure?.detail, failure?.errorLine].filter(Boolean).join(": ");
  deepStrictEqual(skipReason, "", `${cause} is not rolled back: ${skipReason}`);
  await poll("the rollback is complete", async () => (await rollback())?.isComplete);
  await cluster.application.untilWhole();
  const healing = secondsSince(detectedMs);
  await rejects(cluster.ctl(["cluster", "status", "lab", "--wait", "1s"]), /exited with 1/);
  const { pods } = await rollback() ?? fail("the patch is no longer held");
  match(cause, trial.evidence ?? /./);
  return `detected after ${detection} (${cause}), whole ${healing} later` +
    (pods.length > 0 ? `, restart ${pods.join(" ")}` : "");
}

async function checkNoAlarm({ state }: RealCluster): Promise<void> {
  for (const type of [HealthGateFailure, ConfigRollback, ClusterProbeStatus]) {
    deepStrictEqual((await findResources(state, type)).map(({ spec }) => spec), []);
  }
}

/** Checks that the watch after the last rollout blames no patch. */
export async function staysWithoutAlarm(cluster: RealCluster): Promise<void> {
  const endMs = Date.now() + WATCHED_MS;
  await poll("the watch has had its time", async () => {
    await checkNoAlarm(cluster);
    // A suspected patch is only reported, and leaves no rollback.
    const watches = await findResources(cluster.state, RolloutWatch);
    deepStrictEqual(watches.flatMap(({ spec }) => spec.failures), []);
    return Date.now() >= endMs;
  });
}

async function rollsOut(cluster: RealCluster, trial: Trial, changed: Changes): Promise<string> {
  const { ctl, kubectl, eventually, application } = cluster;
  const startMs = Date.now();
  await poll("every machine has the patch", async () => {
    await checkNoAlarm(cluster);
    return (await changed()).length === SCOPES[trial.scope ?? "cluster"].machines;
  });
  await poll("the cluster is ready", async () => {
    await checkNoAlarm(cluster);
    return await ctl(["cluster", "status", "lab", "--wait", "30s"]).catch(() => undefined);
  });
  const duration = secondsSince(startMs);
  await checkNoAlarm(cluster);
  await application.untilWhole();
  await eventually("the Nodes show the patch", async () => {
    match(await kubectl(["get", "nodes", "-o=jsonpath={.items}"]), trial.evidence ?? /./);
  });
  return `rolled out in ${duration}`;
}

/** Deletes the patch, and restarts the pods that were created under it, as a user is told to. */
async function withdraw(cluster: RealCluster, trial: Trial): Promise<void> {
  if (!await isStored(cluster, trial)) return;
  const rollbacks = await findResources(cluster.state, ConfigRollback);
  const remove = ["patch", "delete", trial.name, "--yes"];
  await cluster.ctl(remove)
    .catch((error) => cluster.ctl([...remove, ...acceptanceOf(formatError(error))]));
  for (const pod of rollbacks.flatMap(({ spec }) => spec.pods)) {
    await cluster.kubectl(["delete", "pod", "--ignore-not-found", "-n", ...pod.split("/")]);
  }
  await cluster.untilReady();
  await cluster.application.untilWhole();
}
