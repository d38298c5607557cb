// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `statuses`: the control planes of a new cluster reboot, fail, become unreachable
 * and lose events, and the server restarts. After each change, the statuses of the machines, their
 * set, etcd and the cluster must match those that are computed from the machines alone.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { peekResource } from "../../../lib/cosi/typed.ts";
import {
  ClusterStatusSpec_Phase as Phase,
  ConditionType,
  ControlPlaneStatusSpec_Condition_Status as ConditionStatus,
  MachineSetPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ControlPlaneStatus } from "../../../resources/cluster/control_plane.ts";
import { MachineSetStatus } from "../../../resources/cluster/machine_set_statuses.ts";
import { MachineStatusSnapshot } from "../../../resources/machine/machine.ts";
import { STAGES } from "../server/adapters.ts";
import type { SimulationResult } from "../simulation.ts";
import { BOOTSTRAP, createResources, LAYOUT, plugIn } from "../world/cluster.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS, RolloutSite } from "../world/site.ts";
import { setOf, type World } from "../world/world.ts";

/** A machine may flap for this long after a change: its pods restart, and its Lease expires. */
const SETTLE_MS = 4 * MINUTE_MS;

/** The statuses follow a machine in this time. A silent one keeps its session and its status for 50 s. */
const CATCH_UP_MS = 70_000;

/** Runs one seed, with this many changes. */
export async function simulateStatuses(seed: number, steps = 12): Promise<SimulationResult> {
  await using site = new RolloutSite(seed);
  const { world, world: { chance, machines } } = site;
  const controlPlanes = 1 + chance.below(3);
  const [unhealthy, wasReady] = [new Set<Machine>(), new Set<Machine>()];
  while (machines.length < controlPlanes) plugIn(world);
  site.stepMs = 10_000;
  site.extraControllers = [BOOTSTRAP, "cluster.ControlPlaneStatus"];
  site.isUnhealthy = (machine) => unhealthy.has(machine);
  let [expected, changedMs] = [expect(machines, wasReady), world.nowMs];
  site.onStep.push(sendEvents(site), () => {
    for (const machine of machines.filter(isReady)) wasReady.add(machine);
    const before = expected;
    expected = expect(machines, wasReady);
    if (!isDeepStrictEqual(before, expected)) changedMs = world.nowMs;
  });
  await createResources(site, { ...LAYOUT, controlPlanes });
  await site.step();
  for (let step = 0; step < steps && world.problems.length === 0; step++) {
    const machine = world.draw(machines);
    if (machine !== undefined) change(world, machine, unhealthy);
    if (chance.happens(0.1)) await site.stopServer(true);
    changedMs = world.nowMs;
    await site.pass(SETTLE_MS, () => world.nowMs - changedMs >= CATCH_UP_MS);
    const seen = readStatuses(world);
    if (isDeepStrictEqual(seen, expected)) continue;
    world.violate("status", `${JSON.stringify(seen)} instead of ${JSON.stringify(expected)}`);
  }
  return site.resultOf(seed);
}

function change(world: World, machine: Machine, unhealthy: Set<Machine>): void {
  const toggle = (untilMs: number): number => untilMs === 0 ? Infinity : 0;
  const repair = (): void => {
    machine.isolatedUntilMs = machine.tunnelCutUntilMs = 0;
    machine.isApiSilent = false;
    unhealthy.delete(machine);
    machine.switchOn();
  };
  const [name, strike] = world.chance.pick([
    ["reboot", () => machine.isSwitchedOff || machine.reboot()],
    ["power", () => machine.isSwitchedOff ? machine.switchOn() : machine.shutDown()],
    ["kubelet", () => unhealthy.delete(machine) || unhealthy.add(machine)],
    ["peers", () => machine.isolatedUntilMs = toggle(machine.isolatedUntilMs)],
    ["tunnel", () => machine.tunnelCutUntilMs = toggle(machine.tunnelCutUntilMs)],
    ["API", () => machine.isApiSilent = !machine.isApiSilent],
    ["repair", repair],
    ["repair", repair],
    ["repair", repair],
  ]);
  world.record(`change: ${name}`, machine.id);
  strike();
}

/** A machine also sends its status as an event, which may be lost. */
function sendEvents({ world, user }: RolloutSite): () => void {
  const sent = new Map<Machine, unknown>();
  return () => {
    for (const machine of world.machines) {
      const unmetConditions = machine.components?.unmetConditions() ?? [];
      const status = { ready: machine.isReady, unmetConditions };
      const machineStatus = { stage: STAGES[machine.stage] as number, status };
      if (isDeepStrictEqual(sent.get(machine), machineStatus)) continue;
      sent.set(machine, machineStatus);
      if (!machine.reachesServer || world.chance.happens(0.2)) continue;
      void user.put(MachineStatusSnapshot, machine.id, { spec: { machineStatus } });
    }
  };
}

function isReady({ stage, isReady, isReachable, components }: Machine): boolean {
  return stage === "running" && isReady && isReachable && components?.servesApi === true;
}

function expect(machines: readonly Machine[], wasReady: ReadonlySet<Machine>) {
  const [isGrown, areReady] = [wasReady.size === machines.length, machines.every(isReady)];
  return {
    machines: machines.map(isReady),
    set: [isGrown ? MachineSetPhase.Running : MachineSetPhase.ScalingUp, areReady],
    cluster: [isGrown ? Phase.RUNNING : Phase.SCALING_UP, areReady],
    etcd: machines.every((each) => each.isReachable && each.components?.isEtcdHealthy),
  };
}

function readStatuses(world: World): ReturnType<typeof expect> {
  const set = world.get(MachineSetStatus, setOf(true)).spec;
  const cluster = world.get(ClusterStatus).spec;
  const etcd = world.get(ControlPlaneStatus, setOf(true)).spec.conditions
    .find(({ type }) => type === ConditionType.Etcd);
  return {
    machines: world.machines.map(({ id }) =>
      peekResource(world.state, ClusterMachineStatus, id)?.spec.ready === true
    ),
    set: [set.phase, set.ready],
    cluster: [cluster.phase, cluster.ready],
    etcd: etcd?.status === ConditionStatus.Ready,
  };
}
