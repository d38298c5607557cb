// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `departures`: some of four control planes and a worker leave, while calls and
 * their answers are lost, resets are ignored, machines lose power and the server stops or crashes.
 * In the end exactly those machines are gone from the cluster and from etcd, and are wiped.
 *
 * @module
 */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import type { SimulationResult } from "../simulation.ts";
import { startCluster, talosOfSeed } from "../world/cluster.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";
import type { World } from "../world/world.ts";
import { MembershipOracle } from "./oracle.ts";

/** Many times the longest timeout. */
const REST_MS = 60 * MINUTE_MS;

/** Runs one seed, with this many rounds of faults. */
export async function simulateDepartures(seed: number, steps = 30): Promise<SimulationResult> {
  await using site = await startCluster({
    seed,
    talos: talosOfSeed(seed),
    controlPlanes: 4,
    workers: 1,
  });
  const { world, user, world: { chance, machines } } = site;
  const oracle = new MembershipOracle(site);
  world.machine("cp-2").keepsKey = true;
  await site.step();
  world.lossRate = world.slowRate = 0.2;
  // The first control plane always stays, so that etcd survives.
  const gone = machines.slice(1).filter(() => chance.happens(0.5));
  for (const { id } of gone) {
    await user.delete(MachineSetNode, id);
    await site.pass(chance.below(30_000));
  }
  for (let step = 0; step < steps; step++) {
    const machine = world.draw(machines);
    if (machine && chance.happens(0.15)) oracle.powerOff(machine);
    if (chance.happens(0.5)) machine?.switchOn();
    if (chance.happens(0.2)) site.server?.crashAfter(chance.below(10));
    else if (chance.happens(0.1)) await site.stopServer(true);
    await site.pass(chance.below(20_000));
  }
  world.note("the faults stop");
  world.lossRate = world.slowRate = 0;
  for (const machine of machines) machine.switchOn();
  const listWrong = () => machines.flatMap((each) => findWrong(world, each, !gone.includes(each)));
  if (!await site.pass(REST_MS, () => listWrong().length === 0)) {
    world.violate("progress", listWrong().join(", "));
  }
  return site.resultOf(seed);
}

function findWrong({ state }: World, machine: Machine, stays: boolean): string[] {
  const { id, hostname, isMember, config } = machine;
  const isInCluster = peekResource(state, ClusterMachine, id) !== undefined;
  const isConfigured = config !== undefined;
  const isRight = isInCluster === stays && isConfigured === stays &&
    isMember === (stays && hostname.startsWith("cp"));
  const seen = JSON.stringify({ isInCluster, isMember, isConfigured });
  return isRight ? [] : [`${id} should ${stays ? "stay" : "go"}: ${seen}`];
}
