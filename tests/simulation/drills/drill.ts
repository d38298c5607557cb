// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a drill: the operator reads only `explain`, does what it says first, and repeats. @module */

import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import type { Remedy } from "../../../resources/reasons/remedy.ts";
import { splitWords } from "../../../soulstack/hosts/ini.ts";
import { MINUTE_MS } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";
import { listFaults } from "../world/health.ts";
import { readProtections } from "../world/losses.ts";
import { expectInManual } from "./manual.ts";
import { takeManualStep } from "../world/manual_steps.ts";
import { type Fixture, type FixtureOptions, startFixture } from "../world/fixture.ts";
import { WITH_FULL_TIER } from "../../support/full_tier.ts";

/** The output of `explain -o json`. */
interface Explanation {
  readonly text: string;
  readonly problems: readonly {
    readonly code: string;
    readonly severity: string;
    readonly causedBy: string | null;
    readonly remedies: readonly Remedy[];
  }[];
}

/** The options of a drill. */
export interface DrillOptions extends FixtureOptions {
  /** A text in the block of the manual that shows the output of this drill. */
  readonly inManual?: string;
  /** The incident must end within this many steps; 3 by default. */
  readonly maxSteps?: number;
  /** Its repetition in git is part of the required run, and not only of the tier `full`. */
  readonly isRequiredInGit?: boolean;
  /** In git, the staging is not committed, because no template would have it. */
  readonly keepsTemplate?: boolean;
}

/** Causes an incident. */
export type Staging = (fixture: Fixture) => unknown;

const MAX_STEPS = 3;
/** The operator reads `explain` after the staging and each step, and then at this interval. */
const READ_EVERY_MINUTES = 3;
/** A cluster is stuck if neither the server nor the operator acts for this long. No timeout is longer. */
const STUCK_MS = 20 * MINUTE_MS;
const ENDLESS_MS = 90 * MINUTE_MS;

/** In git, one command may become an edit, its approval, and the release of a dead machine. */
const GIT_STEPS = 3;

/** Declares a drill as a test. If it ends by a command, it is repeated on a cluster that git manages. */
export function drill(
  name: string,
  stage: Staging,
  { inManual, maxSteps = MAX_STEPS, isRequiredInGit, keepsTemplate = false, ...options }:
    DrillOptions = {},
): void {
  Deno.test(name, async (t) => {
    let hasCommand = false;
    {
      await using fixture = await startFixture(options);
      await stage(fixture);
      const steps = await followAdvice(fixture, maxSteps);
      if (inManual !== undefined) expectInManual(fixture, inManual);
      report(fixture, steps);
      hasCommand = steps.some((step) => step.startsWith("batuta ctl "));
    }
    if (!hasCommand || !WITH_FULL_TIER && !isRequiredInGit) return;
    await t.step("in git", async () => {
      await using fixture = await stageInGit(stage, options, keepsTemplate);
      report(fixture, await followAdvice(fixture, GIT_STEPS * maxSteps));
      const { code, message } = fixture.world.get(GitSourceStatus, "fleet").spec;
      fixture.site.expect(`the source is in sync: ${message}`, code === "");
    });
  });
}

function report({ site }: Fixture, steps: readonly string[]): void {
  if (Deno.env.has("BATUTA_TIMELINE")) console.log(site.timeline);
  console.log(steps.map((step, at) => `${at + 1}. ${step}`).join("\n"));
}

/**
 * Git gets the cluster as the staging has left it. If a lock or a restore refuses that, git has the
 * cluster first, and its source is paused during the staging.
 */
async function stageInGit(
  stage: Staging,
  options: FixtureOptions,
  keepsTemplate: boolean,
): Promise<Fixture> {
  for (const isFirst of keepsTemplate ? [true] : [false, true]) {
    await using cleanup = new AsyncDisposableStack();
    const fixture = cleanup.use(await startFixture(options));
    const { repository } = fixture;
    if (isFirst && await repository.adopt()) await fixture.ctl("rollout pause source/fleet");
    await stage(fixture);
    if (isFirst) {
      if (!keepsTemplate) await repository.export();
      await fixture.ctl("rollout resume source/fleet");
    } else if (!await repository.adopt()) continue;
    cleanup.move();
    return fixture;
  }
  throw new Error("Git does not manage the cluster");
}

/** A drill of the tier `full`: a variant of an incident that the required run has. */
export const fullDrill: typeof drill = WITH_FULL_TIER ? drill : () => {};

/** Ends the incident, and returns the steps. Throws with the timeline if the advice fails. */
export async function followAdvice(fixture: Fixture, maxSteps = MAX_STEPS): Promise<string[]> {
  const { site, world } = fixture;
  const steps: string[] = [];
  const startMs = world.changedMs = world.nowMs;
  for (;;) {
    await fixture.wait(READ_EVERY_MINUTES);
    const { problems: [first] } = await readExplanation(fixture);
    const faults = listFaults(fixture);
    const isExplainQuiet = first === undefined || fixture.intended.has(first.code);
    if (isExplainQuiet && faults.length === 0) break;
    const step = await followFirstPossible(fixture, first?.remedies ?? []);
    if (step !== undefined) steps.push(step);
    site.expect(`${maxSteps} steps are enough: ${steps.join("; ")}`, steps.length <= maxSteps);
    const isStuck = world.nowMs - world.changedMs > STUCK_MS || world.nowMs - startMs > ENDLESS_MS;
    site.expect(
      `the advice ends the incident: ${faults.join(", ") || "explain still lists a problem"}`,
      !isStuck,
    );
  }
  site.expect("the staging causes an incident that needs the operator", steps.length > 0);
  return steps;
}

/** Runs `explain`, and checks what holds for each of its answers. */
export async function readExplanation(
  fixture: Fixture,
  target: readonly string[] = [CLUSTER],
): Promise<Explanation> {
  const { outcome, output } = await fixture.runQuietly(["explain", ...target, "-o", "json"]);
  fixture.site.expect(`explain answers: ${output}`, outcome === "succeeded");
  const explanation: Explanation = JSON.parse(output);
  fixture.world.note(`$ batuta ctl explain ${target.join(" ")}\n${explanation.text}`);
  const unhelped = explanation.problems.find(({ severity, causedBy, remedies }) =>
    severity === "actionRequired" && causedBy === null && remedies.length === 0
  );
  fixture.site.expect(`${unhelped?.code} has a remedy`, unhelped === undefined);
  fixture.site.expect(
    "explain prints no placeholder",
    !/<[a-z]+>|\bCLUSTER\b/.test(explanation.text),
  );
  return explanation;
}

async function followFirstPossible(
  fixture: Fixture,
  remedies: readonly Remedy[],
): Promise<string | undefined> {
  for (const remedy of remedies) {
    if (remedy.action === "command") {
      await runCommand(fixture, remedy);
      return remedy.command;
    }
    if (["commitEdit", "revertCommit"].includes(remedy.action)) {
      if (fixture.repository.follow(remedy.description)) {
        acceptLoss(fixture, remedy);
        fixture.world.command("push", remedy.description);
        return remedy.description;
      }
    } else if (takeManualStep(fixture, remedy.action, remedy.machines)) {
      fixture.world.command("manual step", remedy.description);
      return remedy.description;
    }
    fixture.world.note(`impossible: ${remedy.description}`);
  }
}

function acceptLoss({ losses }: Fixture, { command, loss, machines }: Remedy): void {
  if (loss === "disk" || loss === "data") { for (const id of machines) losses.erasable.add(id); }
  losses.acceptsDataLoss ||= loss === "data";
  // Skipping a machine or lifting a hold permits no reboot without a drain.
  const isHoldOnly = command.startsWith("batuta ctl rollout ");
  losses.acceptsOutage ||= !isHoldOnly && ["availability", "protection", "data"].includes(loss);
}

/** Runs the command of a remedy, and accepts the loss that it names. */
export async function runCommand(fixture: Fixture, remedy: Remedy): Promise<void> {
  const [{ site, world }, { command, loss }] = [fixture, remedy];
  acceptLoss(fixture, remedy);
  const protections = readProtections(world);
  const [_batuta, _ctl, ...args] = splitWords(command);
  const { outcome, output } = await fixture.run(args);
  site.expect(`"${command}" works: ${output.trim().split("\n").at(-1)}`, outcome !== "failed");
  site.expect(
    `"${command}" names the protection that it turns off`,
    loss === "protection" || readProtections(world) === protections,
  );
}
