// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `deno task test:acceptance`: a black-box test of a running server with one to five free machines.
 *
 * Exits with 0 if every step passed without unexpected downtime, with 1 after a failure, and with 2
 * if the run could not start and nothing was changed.
 *
 * @module
 */

import { parse } from "yaml";
import { formatError } from "../../lib/base/errors.ts";
import { type ApiAccess, type ApiProbe, startApiProbe } from "./api_probe.ts";
import { describeRequests, listOutages } from "../support/applications/requests.ts";
import { createClients } from "./clients.ts";
import { reuseMachine } from "./boot_steps.ts";
import { applyConfigMap, createCluster, deleteCluster, type StepContext } from "./cluster.ts";
import type { ProbeResults } from "./downtime.ts";
import { isLeftOut, type Options, parseOptions, USAGE } from "./options.ts";
import { membersOf, planTest, type TestPlan } from "./preflight.ts";
import { type Step, STEPS } from "./steps.ts";

/** `downtime` is a failure after which the cluster is still healthy, so the run continues. */
type Outcome = "passed" | "downtime" | "failed" | "skipped";

/** Follows the deletion. */
const REUSE: Step = { name: "reuse", run: reuseMachine };

function describePlan({ cluster, controlPlanes, workers, talos, kubernetes }: TestPlan): string {
  return [
    `This test creates the cluster "${cluster}" and INSTALLS, REBOOTS AND WIPES these machines:`,
    ...controlPlanes.map(({ name, address, uuid }) =>
      `  ${name || address} (${uuid}), control plane`
    ),
    ...workers.map(({ name, address, uuid }) => `  ${name || address} (${uuid}), worker`),
    "All data on their install disks is lost. No other machine or cluster is changed.",
    `Talos ${talos.from} to ${talos.to ?? "-"}, ` +
    `Kubernetes ${kubernetes.from} to ${kubernetes.to ?? "-"}`,
  ].join("\n");
}

function requireConfirmation(options: Options): void {
  if (options.yes) return;
  if (!Deno.stdin.isTerminal()) throw new Error("Pass --yes to wipe these machines");
  if (prompt('Type "wipe" to continue:')?.trim() !== "wipe") throw new Error("Cancelled");
}

function readApiAccess(kubeconfig: string): ApiAccess {
  const { clusters: [{ cluster }], users: [{ user }] } = parse(Deno.readTextFileSync(kubeconfig));
  const ca: string | undefined = cluster["certificate-authority-data"];
  return { server: cluster.server, caPem: ca && atob(ca), token: user.token };
}

function describeProbes({ reads, retried, longestGapMs, outages }: ProbeResults): string {
  const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
  const downtimeMs = outages.reduce((sum, { durationMs }) => sum + durationMs, 0);
  return [
    `API downtime ${seconds(downtimeMs)} (${reads} probes, ${retried} retried, ` +
    `longest gap ${seconds(longestGapMs)})`,
    ...outages.map(({ start, durationMs, error }) =>
      `    ${start.toISOString()} for ${seconds(durationMs)}: ${error}`
    ),
  ].join("\n");
}

async function runStep(step: Step, context: StepContext, probe?: ApiProbe): Promise<Outcome> {
  const startMs = performance.now();
  const { remark, failure } = await step.run(context).then(async (remark) => {
    if (!step.isReadOnly) await context.applications?.redeploy();
    await context.applications?.untilWhole();
    return remark;
  }).then(
    (remark) => ({ remark, failure: undefined }),
    (error) => ({ remark: undefined, failure: formatError(error) }),
  );
  const results = probe?.collect();
  const mayBeDown = step.allowsDowntime === "always" ||
    context.options.allowDowntime.includes(step.name) ||
    step.allowsDowntime === "withOneControlPlane" && context.plan.controlPlanes.length === 1;
  const counted = context.applications?.requests.collect();
  const outages = [...results?.outages ?? [], ...counted ? listOutages(counted) : []];
  const hasDowntime = outages.length > 0 && !mayBeDown;
  const outcome = failure !== undefined ? "failed" : hasDowntime ? "downtime" : "passed";
  const seconds = `${Math.round((performance.now() - startMs) / 1000)} s`.padStart(7);
  const probes = results === undefined ? "" : `  ${describeProbes(results)}`;
  const requests = counted ? `  ${describeRequests(counted)};` : "";
  console.log(
    `${outcome === "passed" ? "ok  " : "FAIL"}  ${
      step.name.padEnd(22)
    }${seconds}${requests}${probes}`,
  );
  const details = failure ?? remark;
  if (details) console.log(details.replace(/^/gm, "    "));
  return outcome;
}

function findSkipReason(
  step: Step,
  context: StepContext,
  outcomes: readonly Outcome[],
): string | undefined {
  if (isLeftOut(context.options, step.name)) return "not selected";
  if (membersOf(context.plan).length < (step.machines ?? 1)) {
    return `needs ${step.machines} machines`;
  }
  const option = step.missingOption?.(context);
  if (option !== undefined) return `needs ${option}`;
  return outcomes.includes("failed") ? "an earlier step failed" : undefined;
}

async function runOrSkip(
  step: Step,
  context: StepContext,
  outcomes: readonly Outcome[],
  probe?: ApiProbe,
): Promise<Outcome> {
  const reason = findSkipReason(step, context, outcomes);
  if (reason === undefined) return await runStep(step, context, probe);
  console.log(`skip  ${step.name.padEnd(22)}${reason}`);
  return "skipped";
}

/** Creates the cluster and runs the steps until one fails. */
async function runSteps(context: StepContext): Promise<Outcome[]> {
  const outcomes = [await runStep({ name: "create", run: createCluster }, context)];
  await using probe = outcomes[0] === "passed"
    ? startApiProbe(readApiAccess(context.kubeconfig), context.options.maxGapMs)
    : undefined;
  for (const step of STEPS) outcomes.push(await runOrSkip(step, context, outcomes, probe));
  await context.applications?.[Symbol.asyncDispose]();
  context.applications = undefined;
  return outcomes;
}

async function runSuite(options: Options, folder: string): Promise<number> {
  const stop = new AbortController();
  const clients = createClients(options, folder, stop.signal);
  const plan = await planTest(clients, options);
  console.log(describePlan(plan));
  requireConfirmation(options);
  const interrupt = (): void => stop.abort(new Error("Interrupted"));
  for (const name of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(name, interrupt);
  const context = { ...clients, plan, options, signal: stop.signal };
  const outcomes = await runSteps(context);
  const count = (...kinds: Outcome[]): number =>
    outcomes.filter((outcome) => kinds.includes(outcome)).length;
  if (count("failed") > 0 && !stop.signal.aborted) {
    console.log(await clients.ctl(["explain", "cluster", plan.cluster]).catch(formatError));
  }
  if (stop.signal.aborted || options.keep && count("failed", "downtime") > 0) {
    console.log(
      `The cluster is kept. To remove it, run:\n  batuta ctl cluster set ${plan.cluster} --deletion-protection off\n` +
        `  batuta ctl cluster delete ${plan.cluster}`,
    );
    outcomes.push("skipped");
  } else {
    const run = async (): Promise<void> => {
      // The step "reuse" must not find this.
      if (count("failed") === 0) await applyConfigMap(context, "acceptance-before-deletion");
      await deleteCluster(context);
    };
    outcomes.push(await runStep({ name: "delete", run }, context));
    outcomes.push(await runOrSkip(REUSE, context, outcomes));
  }
  const failed = count("failed", "downtime");
  console.log(`${count("passed")} passed, ${failed} failed, ${count("skipped")} skipped`);
  return failed > 0 ? 1 : 0;
}

function checkStepNames(options: Options): void {
  const names = [...STEPS, REUSE].map(({ name }) => name);
  const lists = { skip: options.skip, only: options.only, "allow-downtime": options.allowDowntime };
  for (const [option, list] of Object.entries(lists)) {
    const unknown = list.find((name) => !names.includes(name));
    if (unknown === undefined) continue;
    throw new Error(`--${option} takes ${names.join(", ")}; got "${unknown}"`);
  }
  if (isLeftOut(options, "backup") && !isLeftOut(options, "restore")) {
    throw new Error('The step "restore" needs "backup"; run or skip both');
  }
}

async function main(args: readonly string[]): Promise<number> {
  if (args.length === 0 || args.includes("--help") || args.includes("-h")) {
    console.log(USAGE);
    return args.length === 0 ? 2 : 0;
  }
  const folder = await Deno.makeTempDir({ prefix: "batuta-acceptance-" });
  try {
    const options = parseOptions(args);
    checkStepNames(options);
    return await runSuite(options, folder);
  } catch (error) {
    console.error(`test:acceptance: ${formatError(error)}`);
    return 2;
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

if (import.meta.main) Deno.exit(await main(Deno.args));
