// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Takes two clusters through their whole life cycle, one after the other, while the server is
// killed at random moments. BATUTA_KILLS sets the number of kills; BATUTA_SEED replays the moments.

import assert from "node:assert/strict";
import { SEED } from "../../lib/base/testing_seed.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { type Fleet, startFleet } from "../../lab/fleet/fleet.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { hasPassed, MACHINES_OF_A_CLUSTER, PHASES } from "../support/cluster_life.ts";
import { untilInventoried } from "../support/emulated_cluster.ts";
import { type ServerProcess, startServerProcess } from "../support/server_process.ts";
import { Chance } from "../simulation/chance.ts";
import { classPhases, type WatchedPhase } from "./class_phases.ts";

const KILLS = Number(Deno.env.get("BATUTA_KILLS") ?? 3);
/** The server is killed after a random number of these calls, so host speed does not matter. */
const DISRUPTIVE_CALLS = ["ApplyConfiguration", "Bootstrap", "EtcdLeaveCluster", "Reboot", "Reset"];
/** With few kills, the runs are longer, so that the kills cover a whole life cycle. */
const MAX_CALLS_PER_RUN = Math.max(5, 60 / KILLS);
/** With many kills, the try mode timeout must outlast a restart, or the change never completes. */
const TRIAL = KILLS > 10 ? "1m" : "6s";
const LONGEST_RUN_MS = 30_000;
/** How long a cluster may get no disruptive call, including all restarts. */
const DEADLINE_MS = 300_000 + KILLS * 10_000;
/** Only this many calls extend a wait, so that a reboot loop still fails. */
const MAX_CALLS_PER_WAIT = 30;

interface Site {
  readonly state: State;
  readonly fleet: Fleet;
  readonly signal: AbortSignal;
  /** The current phase of each cluster. */
  readonly phases: Map<string, string>;
}

function countCalls(machines: readonly EmulatedMachine[]): number {
  return machines.flatMap(({ calls }) => DISRUPTIVE_CALLS.map((name) => calls.get(name) ?? 0))
    .reduce((a, b) => a + b);
}

/** Polls while the machines make progress, tolerating errors while the server restarts. */
async function until(
  site: Site,
  machines: readonly EmulatedMachine[],
  what: string,
  holds: () => Promise<boolean>,
): Promise<void> {
  let deadlineMs = Date.now() + DEADLINE_MS;
  let calls = countCalls(machines);
  const mostCalls = calls + MAX_CALLS_PER_WAIT;
  for (;; await systemClock.sleep(250, site.signal)) {
    site.signal.throwIfAborted();
    if (calls < Math.min(countCalls(machines), mostCalls)) {
      calls = countCalls(machines);
      deadlineMs = Date.now() + DEADLINE_MS;
    }
    try {
      if (await holds()) return;
      if (Date.now() < deadlineMs) continue;
      const waits = (await findResources(site.state, ControllerWait))
        .filter(({ spec }) => spec.state !== "declined")
        .map(({ spec }) => `${spec.controller} ${spec.itemId}: ${spec.reason}`);
      assert.fail(`Not in time: ${what}\n${waits.join("\n")}`);
    } catch (error) {
      const isPassing = codeOf(error) === "unavailable" || codeOf(error) === "conflict";
      if (!isPassing || Date.now() > deadlineMs + 60_000) throw error;
    }
  }
}

function etcdOf({ world }: Fleet, machines: readonly EmulatedMachine[]) {
  return world.clusters().values().find(({ etcd }) =>
    etcd.members().some(({ id }) => machines.some(({ disk }) => disk.etcdMemberId === id))
  );
}

/** Takes a cluster through a phase, and checks the server's status against the machines. */
async function pass(
  site: Site,
  name: string,
  machines: readonly EmulatedMachine[],
  phase: WatchedPhase,
): Promise<void> {
  const what = `${name} is ${phase.name}`;
  const life = { name, machines: machines.map(({ uuid }) => uuid), trial: TRIAL };
  const members = machines.filter((_, at) => phase.members.includes(at));
  const cluster = members.length > 0 ? etcdOf(site.fleet, machines) : undefined;
  const boots = new Set(machines.map(({ bootId }) => bootId)).add("");
  const bootsBefore = boots.size;
  let hadQuorum = true;
  using watches = new DisposableStack();
  for (const machine of machines) watches.defer(machine.onChange(() => boots.add(machine.bootId)));
  if (cluster) {
    watches.defer(cluster.changed.subscribe(() => hadQuorum &&= cluster.etcd.hasQuorum()));
  }
  site.phases.set(name, phase.name);
  await until(site, machines, what, () => phase.begin(site.state, life).then(() => true));
  await until(site, machines, what, async () => await phase.isOver?.(site.state) ?? true);
  await until(site, machines, what, () => hasPassed(site.state, life, phase));

  assert.ok(hadQuorum, `${what}: etcd lost its quorum`);
  assert.deepEqual(
    machines.map(({ disk }) => disk.config?.includes(phase.word ?? name)),
    machines.map((machine) => members.includes(machine) || undefined),
    `${what}: not the members alone have the configuration on their disks`,
  );
  assert.deepEqual(
    new Set(etcdOf(site.fleet, machines)?.etcd.members().map(({ id }) => id)),
    new Set(
      members.filter((one) => one.view().isControlPlane).map(({ disk }) => disk.etcdMemberId),
    ),
    `${what}: the members of etcd are not its control planes`,
  );
  if (phase.word === undefined) return;
  const reboots = boots.size - bootsBefore;
  assert.equal(
    reboots,
    phase.word === "rebooted" ? members.length : 0,
    `${what}: ${reboots} boots`,
  );
}

async function live(site: Site, name: string, machines: readonly EmulatedMachine[]): Promise<void> {
  const bootstraps = () => machines.slice(1).map(({ calls }) => calls.get("Bootstrap"));
  const before = bootstraps();
  const phases = PHASES.toSpliced(-1, 0, ...machines.slice(3, 4).flatMap(classPhases));
  for (const phase of phases) await pass(site, name, machines, phase);
  assert.deepEqual(bootstraps(), before, `${name}: etcd was started on a second machine`);
  site.phases.delete(name);
}

async function killOften(server: ServerProcess, { fleet, phases, signal }: Site): Promise<void> {
  const chance = new Chance(SEED);
  for (let kill = 1; kill <= KILLS; kill++) {
    const [last, endMs] = [
      countCalls(fleet.machines) + chance.below(MAX_CALLS_PER_RUN),
      Date.now() + LONGEST_RUN_MS,
    ];
    while (countCalls(fleet.machines) < last && Date.now() < endMs && !signal.aborted) {
      await systemClock.sleep(10);
    }
    // In the middle of the call, or some time after it.
    await systemClock.sleep(chance.below(chance.pick([20, 1_000])), signal);
    signal.throwIfAborted();
    await server.end("SIGKILL");
    console.log(`kill ${kill}: ${[...phases].map((each) => each.join(" is being ")).join(", ")}`);
    await server.start();
  }
}

async function listLeftovers(state: State): Promise<string[]> {
  const left: string[] = [];
  for (const type of CATALOGUE) {
    if (type.access === "hidden" || type.namespace === "virtual") continue;
    if (type.namespace === "external") continue;
    for (const { metadata: { id, labels } } of await state.list(type)) {
      if (LABEL_CLUSTER in labels || id.startsWith("life-")) left.push(`${type.type} ${id}`);
    }
  }
  return left;
}

Deno.test(`clusters live through ${KILLS} kills of the server (BATUTA_SEED=${SEED})`, async () => {
  assert.ok(Number.isInteger(KILLS) && KILLS > 0, "BATUTA_KILLS must be a number from 1");
  await using server = await startServerProcess();
  const { state, kernelArgs } = server;
  await using cleanup = new AsyncDisposableStack();
  const fleet = startFleet({
    kernelArgs,
    count: 2 * MACHINES_OF_A_CLUSTER,
    bindAddress: "127.0.0.1",
  });
  cleanup.defer(() => fleet.close());
  for (const { uuid } of fleet.machines) await untilInventoried(state, uuid);
  const failure = new AbortController();
  const site: Site = { state, fleet, signal: failure.signal, phases: new Map() };
  let [isKilling, lives] = [true, 0];
  const killing = killOften(server, site).finally(() => isKilling = false);
  const living = [0, MACHINES_OF_A_CLUSTER].map(async (first) => {
    const machines = fleet.machines.slice(first, first + MACHINES_OF_A_CLUSTER);
    // Stagger the clusters, so that one kill hits two different phases.
    if (first > 0) await systemClock.sleep(3_000, site.signal);
    while (isKilling) await live(site, `life-${++lives}`, machines);
  });
  await Promise.all(
    [killing, ...living].map((work) => work.catch((error) => failure.abort(error))),
  );
  failure.signal.throwIfAborted();

  // Status resources may briefly outlive the resources that they describe.
  const deadlineMs = Date.now() + 30_000;
  while (Date.now() < deadlineMs && (await listLeftovers(state)).length > 0) {
    await systemClock.sleep(500);
  }
  assert.deepEqual(await listLeftovers(state), []);
});
