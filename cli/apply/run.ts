// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta apply`: the plan of `batuta check`, one question, and then the server's rollout in this
 * process.
 *
 * It may be killed at any moment. Only a Lease and marks on the Nodes outlast it, and the same
 * command continues from them.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import { versionOfImage } from "../../lib/lang/version.ts";
import { ClusterMaintenanceSpecSchema } from "../../proto/gen/batuta/maintenance_pb.ts";
import { controlPlaneWatchMsOf } from "../../resources/maintenance/timings.ts";
import { formatFindings } from "../check/print.ts";
import { usageError } from "../usage.ts";
import { parseAccepted } from "./acceptance.ts";
import type { Job } from "./converge.ts";
import { createDisplay, maskTerminal } from "./display.ts";
import { listEffects, namesOf } from "./effects.ts";
import { APPLY_EXIT, Ending, interrupted, refused } from "./ending.ts";
import { type Notes, notesOf, withoutLease } from "./lease.ts";
import { type ApplyPlan, planApply } from "./plan.ts";
import type { ApplyNode, ApplyOptions, ApplyPorts } from "./ports.ts";
import { readBack } from "./read_back.ts";
import { readSettings } from "./settings.ts";
import { type Survey, surveyCluster } from "./survey.ts";
import { findInstaller, runsInstaller } from "./versions.ts";

/** What Ctrl-C does during the rollout. The third ends the run at once. */
const INTERRUPTS = [
  "Finishing the nodes in flight, and starting no other. Ctrl-C again stops sooner.",
  "Stopping. A node that has not passed with its change stays cordoned. Ctrl-C again exits at once.",
];

/** The only API server is back within this many stabilization periods of a control plane. */
const API_RESTART_PERIODS = 4;

type Scope = Pick<Job, "clock" | "signal" | "display" | "cleanup" | "abort" | "interrupts"> & {
  /** From now on, an interrupt must leave the cluster in order. */
  onStart(plan: ApplyPlan): void;
};

/** An upgrade whose run was killed may have failed unseen, or may wait for the next boot. */
function findUpgradeTrouble(plan: ApplyPlan, { leftovers }: Survey, retry: boolean): string[] {
  return plan.nodes.flatMap((node) => {
    const { mark } = leftovers.find(({ id }) => id === node.id) ?? {};
    const wanted = plan.talos?.installers.get(node.id);
    if (!mark?.installer || retry) return [];
    if (mark.boot !== node.boot) {
      return wanted?.image === mark.installer
        ? `${node.name} has rebooted for ${mark.installer}, but does not run it. Read "talosctl dmesg" on it. To try again, add --retry.`
        : [];
    }
    const own = findInstaller(node.wanted);
    const isRunning = own?.image === mark.installer && runsInstaller(node, own);
    return wanted !== undefined || isRunning
      ? []
      : `an unfinished run may have installed Talos ${
        versionOfImage(mark.installer)
      } for the next boot of ${node.name}. Finish that upgrade first, or install the running image again with "talosctl upgrade", and add --retry.`;
  });
}

function refuseIfNeeded(plan: ApplyPlan, survey: Survey, notes: Notes, retry = false): void {
  const serious = plan.report.findings.filter(({ status }) => status === "serious");
  if (serious.length > 0) {
    const count = serious.length === 1 ? "a serious finding" : `${serious.length} serious findings`;
    throw refused(`the change has ${count}. Nothing was changed.`);
  }
  if (notes.stop !== undefined && notes.files === plan.hash && !retry) {
    throw refused(
      `a run with these files has stopped: ${notes.stop}. Correct the files, apply the earlier ones, or add --retry.`,
    );
  }
  const [trouble] = findUpgradeTrouble(plan, survey, retry);
  if (trouble !== undefined) throw refused(trouble);
}

/** Without the Kubernetes API, a failed upgrade looks like a stale installer, which starts none. */
function refuseUnknownUpgrade({ nodes }: ApplyPlan): void {
  const suspects = nodes.filter((node) => {
    const installer = findInstaller(node.wanted);
    return !node.isReady && installer !== undefined && !runsInstaller(node, installer);
  });
  if (suspects.length === 0) return;
  throw refused(
    `${
      namesOf(suspects)
    } is not ready and runs another image than its file names, but the files change nothing. ` +
      'If an upgrade has failed there, run "talosctl rollback" on it, and repeat the command.',
  );
}

async function askForConsent({ yes }: ApplyOptions, { terminal }: ApplyPorts): Promise<void> {
  if (yes) return;
  if (terminal.confirm === undefined) {
    throw usageError("Cannot ask for consent without a terminal: add --yes, or --dry-run");
  }
  if (!await terminal.confirm("Apply these changes?")) throw refused("nothing was changed.");
}

/** @throws Ending if a node is not ready. That is no stop, so the same files need no `--retry`. */
function describeSuccess(
  plan: ApplyPlan,
  nodes: readonly ApplyNode[],
  isUnwatched: boolean,
): string {
  const unready = nodes.filter(({ isReady }) => !isReady);
  if (unready.length > 0) {
    throw new Ending(
      APPLY_EXIT.stopped,
      `Not ready, as before this run: ${namesOf(unready)}. The files are applied. ` +
        'Run "batuta check" for the cause.',
    );
  }
  const { length } = plan.nodes.filter(({ hasFile }) => hasFile);
  return [
    length === 1 ? "The node runs its file." : `All ${length} nodes run their files.`,
    ...length < plan.nodes.length ? [` ${plan.nodes.length - length} more have none.`] : [],
    ...isUnwatched ? [" Later failures are not monitored without --watch."] : [],
  ].join("");
}

/** Returns the last line of a run that succeeds. */
async function run(options: ApplyOptions, ports: ApplyPorts, scope: Scope): Promise<string> {
  const { print } = ports.terminal;
  const accepted = parseAccepted(options.acceptRisk);
  const settings = readSettings(options.settings);
  const survey = await surveyCluster(ports, scope, {
    isDryRun: options.dryRun === true,
    apiMs: options.lease === false ? 0 : API_RESTART_PERIODS *
      controlPlaneWatchMsOf(create(ClusterMaintenanceSpecSchema, settings.maintenance)),
  });
  const { lease, leftovers } = survey;
  const notes = typeof lease === "string" ? {} : notesOf(lease);
  const plan = await planApply(survey, options.proposal, notes, accepted);
  scope.signal.throwIfAborted();
  print(`${formatFindings(plan.report)}\n`);
  refuseIfNeeded(plan, survey, notes, options.retry);
  const effects = listEffects(plan, leftovers, notes, options.allManifests);
  if (typeof lease !== "string" && lease.holder !== "" && effects.length === 0) {
    effects.push("Continues an unfinished run: removes its probe pods and taints.");
  }
  const isIdle = effects.length === 0;
  if (!isIdle) print(`Effects:\n${effects.map((line) => `  ${line}\n`).join("")}`);
  if (options.dryRun) {
    return `Dry run: ${isIdle ? "there is nothing to do" : "nothing was changed"}.`;
  }
  if (typeof lease === "string" && options.lease !== false) throw withoutLease(lease);
  const isClean = typeof lease === "string" ||
    lease.holder === "" && Object.keys(notes).length === 0;
  if (isIdle && typeof lease === "string") refuseUnknownUpgrade(plan);
  if (isIdle && isClean) {
    if (plan.nodes.every(({ isReady }) => isReady)) return describeSuccess(plan, plan.nodes, false);
    print("Waiting for all nodes to be ready.");
    return describeSuccess(plan, await readBack(plan, ports, scope), false);
  }
  if (!isIdle) await askForConsent(options, ports);
  // Most runs in CI change nothing, and need none of the controllers.
  const { converge } = await import("./converge.ts");
  scope.signal.throwIfAborted();
  scope.onStart(plan);
  const nodes = await converge({ ...scope, options, ports, settings, survey, plan, notes, isIdle });
  return describeSuccess(plan, nodes, !isIdle && !options.watchMs);
}

/** Returns the exit code, after the controllers have stopped. Throws for invalid usage and bugs. */
export async function applyFiles(options: ApplyOptions, given: ApplyPorts): Promise<number> {
  let planned: ApplyPlan | undefined;
  const terminal = maskTerminal(given.terminal, (text) => planned?.mask(text) ?? text);
  const ports = { ...given, terminal };
  const { clock } = ports;
  const display = createDisplay(terminal, clock);
  const life = new AbortController();
  const abort = (error: unknown): void => life.abort(error);
  await using cleanup = new AsyncDisposableStack();
  let interrupts = 0;
  cleanup.use(ports.onInterrupt(() => {
    const message = planned ? INTERRUPTS[interrupts++] : undefined;
    if (message === undefined) abort(interrupted());
    else display.note(message);
  }));
  ports.signal?.addEventListener("abort", () => abort(interrupted()), { signal: life.signal });
  const { signal } = life;
  const scope = { clock, signal, display, cleanup, abort, interrupts: () => interrupts };
  const ended = new Promise<never>((_, reject) =>
    signal.addEventListener("abort", () => reject(signal.reason))
  );
  try {
    const onStart = (plan: ApplyPlan): void => void (planned = plan);
    terminal.print(await Promise.race([run(options, ports, { ...scope, onStart }), ended]));
    return APPLY_EXIT.passed;
  } catch (error) {
    if (!(error instanceof Ending) && codeOf(error) === undefined) throw error;
    display.end();
    terminal.print(error instanceof Ending ? error.message : formatError(error));
    return error instanceof Ending ? error.exitCode : APPLY_EXIT.impossible;
  } finally {
    abort(interrupted());
  }
}
