// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Kills `batuta apply` before or after one of its calls, and runs the same command again, as a CI
 * job that is retried. A good change must end with exit code 0 and one reboot for each step. A bad one
 * must never have broken two machines of a set, and the earlier files must repair it.
 *
 * @module
 */

import { NEXT } from "../rollouts/operations.ts";
import type { SimulationResult } from "../simulation.ts";
import type { ClusterOptions } from "../world/cluster.ts";
import { NEWEST_TALOS, UNHEALTHY } from "../world/versions.ts";
import { Chance } from "../chance.ts";
import { type Edit, EDITS, FATAL, type Files, installing, ofWorkers, patching } from "./files.ts";
import type { ApplyProcess } from "./process.ts";
import { type ApplySite, startApplySite } from "./site.ts";

interface Change {
  readonly edits: readonly Edit[];
  /** How often each machine may reboot. */
  readonly reboots: number;
  readonly isBad?: boolean;
  readonly talos?: string;
}

/** The changes, by name. */
export const CHANGES = {
  "a sysctl": { edits: [EDITS["plain patch"]], reboots: 0 },
  "a reboot by Talos": { edits: [EDITS["patch that reboots"]], reboots: 1 },
  "a reboot by the command": {
    edits: [EDITS["patch that reboots"]],
    reboots: 1,
    talos: NEWEST_TALOS,
  },
  "a Talos upgrade": { edits: [installing(NEXT.talos)], reboots: 1 },
  "a Kubernetes upgrade": { edits: [EDITS["Kubernetes upgrade"]], reboots: 0 },
  "both upgrades and a reboot": {
    edits: [installing(NEXT.talos), EDITS["Kubernetes upgrade"], EDITS["patch that reboots"]],
    reboots: 2,
  },
  "a crashing kubelet": { edits: [ofWorkers(FATAL)], reboots: 0, isBad: true },
  "a dead resolver": {
    edits: [ofWorkers(patching("machine: {network: {nameservers: [203.0.113.200]}}"))],
    reboots: 0,
    isBad: true,
  },
  "a broken Talos release": {
    edits: [installing(UNHEALTHY)],
    reboots: 1,
    isBad: true,
    talos: "1.13.0",
  },
} satisfies Record<string, Change>;

export type ChangeName = keyof typeof CHANGES;

/** One history. */
export interface KillPlan extends ClusterOptions {
  readonly change: ChangeName;
  /** The point at which each process dies. Later ones survive. */
  readonly points: readonly number[];
  /** The moments before and after a read that each process survives beyond its point. */
  readonly reads?: readonly number[];
  /** The time between a death and the next start. */
  readonly pauseMs: number;
}

/** A node that reboots refuses the command with exit code 3, so the user tries again. */
const MAX_RUNS = 40;
const RETRY_MS = 12_000;

/** A broken release on the only control plane keeps the Lease down, so exit code 3 is final. */
function hasLostApi({ site: { world, controlPlanes } }: ApplySite): boolean {
  return !world.hasApi &&
    controlPlanes.every(({ version, isReachable }) => version === UNHEALTHY && isReachable);
}

async function runToVerdict(
  user: ApplySite,
  files: Files,
  { points, reads, pauseMs }: KillPlan,
): Promise<{ readonly last: ApplyProcess; readonly kills: number }> {
  for (let [runs, kills] = [1, 0];; runs++) {
    const last = user.start(files);
    last.killAt(points[kills] ?? Infinity, reads?.[kills]);
    await user.ends(last);
    if (!last.isKilled && (last.exitCode !== 3 || hasLostApi(user))) return { last, kills };
    user.site.expect("the command gets to a verdict", runs < MAX_RUNS);
    if (last.isKilled) kills++;
    await user.site.pass(last.isKilled ? pauseMs : RETRY_MS);
  }
}

/** A machine with a bad file is broken, whether or not its health shows that. */
function limitBadFiles({ site }: ApplySite, files: Files, original: Files): void {
  site.onStep.push(() => {
    for (const set of [site.controlPlanes, site.workers]) {
      const broken = set.filter((each) =>
        each.config?.text === files.get(each) && files.get(each) !== original.get(each) ||
        each.version === UNHEALTHY
      );
      if (broken.length > 1) {
        site.world.violate(
          "spread",
          `${broken.map(({ id }) => id)} are broken`,
        );
      }
    }
  });
}

/** Returns how many processes were killed. Throws with the timeline if an expectation fails. */
export async function runKills(user: ApplySite, plan: KillPlan): Promise<number> {
  const { site, original } = user;
  const { edits, reboots, isBad }: Change = CHANGES[plan.change];
  const files = user.render(...edits);
  if (isBad) limitBadFiles(user, files, original);
  const { last, kills } = await runToVerdict(user, files, plan);
  await user.ends(last, isBad ? 1 : 0, ...kills > 0 && hasLostApi(user) ? [3] : []);
  for (const machine of site.world.machines) {
    const { length } = site.calls.to(machine, "reboot");
    site.expect(`${machine.id} reboots at most ${reboots} times`, length <= reboots);
  }
  const { hasApi } = site.world;
  await user.applyInVain(files, !hasApi ? 3 : isBad ? 1 : 0);
  // The upgrade of the only control plane has taken its record down with the Kubernetes API.
  if (isBad) await user.apply(original, hasApi ? 0 : 1, { lease: hasApi });
  return kills;
}

/** Starts the cluster of a plan. */
export function startKillSite({ change, ...options }: Omit<KillPlan, "points" | "pauseMs">) {
  const { talos }: Change = CHANGES[change];
  return startApplySite({ ...options, ...talos && { talos } });
}

/** Runs one seed, which draws the change, the cluster and up to three kills. */
export async function simulateApplyKills(seed: number): Promise<SimulationResult> {
  const chance = new Chance(seed);
  const names = Object.keys(CHANGES) as ChangeName[];
  const change = names[seed % names.length] ?? "a sysctl";
  const layout = { change, seed, controlPlanes: chance.pick([1, 3]), workers: 3 };
  const points = Array.from({ length: 1 + chance.below(3) }, () => 1 + chance.below(40));
  const pauseMs = chance.pick([0, 30_000, 600_000]);
  const reads = points.map(() => chance.below(chance.pick([1, 20, 200])));
  const plan = { ...layout, points, reads, pauseMs };
  await using user = await startKillSite(layout);
  const { site, site: { world } } = user;
  world.note(JSON.stringify(plan));
  world.slowRate = chance.pick([0, 0.05]);
  await runKills(user, plan).catch((error) => {
    if (world.problems.length === 0) {
      world.problems.push(String(error.message).replace(/\n[^]*/, ""));
    }
  });
  return site.resultOf(seed);
}
