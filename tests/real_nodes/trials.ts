// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tries a harmful patch, which must be named in its plan or be rolled back. @module */

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { IN_NAMESPACE } from "../support/applications/deployment.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { ConfigRollback } from "../../resources/config/config_rollback.ts";
import { listOutages, type Requests } from "../support/applications/requests.ts";
import { within } from "../support/server_process.ts";
import type { RealCluster } from "./cluster.ts";
import { acceptingRisks, type Command, createPatch, type Patch, runCommand } from "./commands.ts";
import { trackConfigs } from "./machines.ts";
import { report, requireRequests, type Step } from "./steps.ts";

/** A rollback that needs a reboot ends within this time. */
const ROLLBACK_MS = 6 * 60_000;

/** A harmful patch. With both expectations, the trial accepts the risks, so that only the gate is left. */
export interface Trial extends Patch {
  /** The plan refuses the patch with these words. */
  readonly plan?: RegExp;
  /** The patch is rolled back for this failure. */
  readonly failure?: RegExp;
  /** How many machines the patch may reach, one by default; or the application on the last one. */
  readonly reaches?: number | string;
}

/** The step that tries the patch, and deletes it. */
export function trialStep(trial: Trial): Step {
  return {
    name: trial.name,
    async run(cluster, undo) {
      undo.defer(() => withdraw(cluster, trial));
      const command = trial.plan
        ? await expectRefusal(cluster, trial, trial.plan)
        : createPatch(trial);
      if (trial.failure === undefined) return;
      deepStrictEqual(listOutages(await expectRollback(cluster, trial, command)), []);
    },
  };
}

/** Returns the command that accepts the plan's risks. */
export async function expectRefusal(
  cluster: RealCluster,
  patch: Patch,
  words: RegExp,
): Promise<Command> {
  const command = createPatch(patch);
  const refusal = await runCommand(cluster, {
    ...command,
    args: command.args.filter((arg) => arg !== "--wait"),
  });
  ok(!await isStored(cluster, patch), `the patch was stored: ${refusal.output}`);
  match(refusal.output, words);
  console.log(
    `named in the plan: ${refusal.output.split("\n").find((line) => words.test(line))?.trim()}`,
  );
  return acceptingRisks(command, refusal);
}

/** The command fails, the applications heal without help, and the patch stays held. */
export async function expectRollback(
  cluster: RealCluster,
  trial: Trial,
  command: Command = createPatch(trial),
): Promise<Requests> {
  await using changed = await trackConfigs(cluster);
  const { hasSucceeded, output, timing } = await runCommand(cluster, command);
  ok(!hasSucceeded && await isStored(cluster, trial), output);
  const readRollbacks = async () =>
    (await findResources(cluster.state, ConfigRollback)).map(({ spec }) => spec);
  await within(ROLLBACK_MS, `the patch is rolled back after ${output}`, async () => {
    const rollbacks = await readRollbacks();
    return rollbacks.length > 0 && rollbacks.every(({ isComplete }) => isComplete);
  });
  const [{ failure, pods = [] } = {}] = await readRollbacks();
  // The server tells the user to restart the pods that were created under the patch.
  for (const pod of pods) {
    await cluster.kubectl(["delete", "pod", "--ignore-not-found", "-n", ...pod.split("/")]);
  }
  await cluster.applications.untilWhole();
  await rejects(cluster.ctl(["cluster", "status", "lab", "--timeout", "1s"]), /exited with 1/);
  const cause = [failure?.summary, failure?.detail, failure?.errorLine].filter(Boolean).join(": ");
  const requests = report(
    cluster,
    `stopped at machine ${changed.count()} after ${timing}, rolled back with ${pods.length} pods to restart (${cause})`,
  );
  const { reaches = 1 } = trial;
  if (typeof reaches === "number") {
    ok(changed.count() <= reaches, "the patch has reached a further machine");
  } else {
    const field = "-o=jsonpath={.items[*].status.hostIP}";
    const host = await cluster.kubectl(["get", IN_NAMESPACE, "pods", `-l=app=${reaches}`, field]);
    strictEqual(changed.last(), host, `the patch has passed the node of ${reaches}`);
  }
  match(cause, trial.failure ?? /./);
  requireRequests(requests);
  return requests;
}

/** Deletes the patch, and waits until the cluster is as before. */
export async function withdraw(cluster: RealCluster, patch: Patch): Promise<void> {
  if (!await isStored(cluster, patch)) return;
  const command = { args: ["patch", "delete", patch.name, "--yes"] };
  const ending = await runCommand(cluster, command);
  if (!ending.hasSucceeded) await cluster.ctl(acceptingRisks(command, ending).args);
  await Promise.all([cluster.untilReady(), cluster.applications.untilWhole()]);
}

async function isStored({ state }: RealCluster, { name }: Patch): Promise<boolean> {
  const patches = await findResources(state, ConfigPatch);
  return patches.some(({ metadata }) => metadata.annotations.name === name);
}
