// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

/**
 * Compares the statuses of a cluster with its machines after everything that happens to them.
 *
 * `BATUTA_SEED` repeats the run whose seed a failure names.
 *
 * @module
 */

import { deepStrictEqual } from "node:assert/strict";
import { SEED } from "../../lib/base/testing_seed.ts";
import {
  ClusterStatusSpec_Phase as Phase,
  ConditionType,
  ControlPlaneStatusSpec_Condition_Status as ConditionStatus,
  MachineSetPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ControlPlaneStatus } from "../../resources/cluster/control_plane.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { Chance } from "./chance.ts";
import {
  CLUSTER,
  isMachineReady,
  SET,
  type SimulatedMachine,
  StatusWorld,
} from "./status_world.ts";

const RUNS = 30;
const STEPS = 25;

/** Statuses must be current after this time. An unresponsive machine keeps its status for 20 s. */
const CATCH_UP_MS = 25_000;

/** Applies a random state change to a machine. */
function changeAtRandom(machine: SimulatedMachine, chance: Chance): void {
  chance.pick([
    () => {
      machine.stage = Stage.REBOOTING;
    },
    () => {
      machine.boot += 1;
      machine.stage = Stage.BOOTING;
      machine.isNodeReady = false;
      machine.isEtcdHealthy = false;
    },
    () => {
      machine.stage = Stage.RUNNING;
      machine.isNodeReady = true;
      machine.isEtcdHealthy = true;
    },
    () => {
      machine.isNodeReady = !machine.isNodeReady;
    },
    () => {
      machine.isEtcdHealthy = !machine.isEtcdHealthy;
    },
    () => {
      machine.isAnswering = !machine.isAnswering;
    },
    () => {
      machine.isConnected = !machine.isConnected;
    },
  ])();
}

/** The expected statuses for the machines' actual state. */
function expectedStatuses(machines: readonly SimulatedMachine[]) {
  const isReady = (machine: SimulatedMachine): boolean =>
    isMachineReady(machine) && machine.isConnected && machine.isAnswering;
  const wasUp = machines.some(({ wasReady }) => wasReady);
  const isGrown = machines.every(({ wasReady }) => wasReady);
  const isEveryReady = machines.every(isReady);
  return {
    machines: machines.map(isReady),
    set: [isGrown ? MachineSetPhase.Running : MachineSetPhase.ScalingUp, isEveryReady],
    cluster: [wasUp && isGrown ? Phase.RUNNING : Phase.SCALING_UP, isEveryReady],
    etcd: machines.every((machine) =>
      machine.isEtcdHealthy && machine.isConnected && machine.isAnswering
    ),
  };
}

function statusesOf(world: StatusWorld): ReturnType<typeof expectedStatuses> {
  const set = world.read(MachineSetStatus, SET).spec;
  const cluster = world.read(ClusterStatus, CLUSTER).spec;
  const etcd = world.read(ControlPlaneStatus, SET).spec.conditions
    .find(({ type }) => type === ConditionType.Etcd);
  return {
    machines: world.machines.map(({ id }) => world.read(ClusterMachineStatus, id).spec.ready),
    set: [set.phase, set.ready],
    cluster: [cluster.phase, cluster.ready],
    etcd: etcd?.status === ConditionStatus.Ready,
  };
}

Deno.test("statuses match the machines under random faults and server restarts", async () => {
  const firstSeed = SEED;
  for (let seed = firstSeed; seed < firstSeed + RUNS; seed++) {
    const chance = new Chance(seed);
    const world = await StatusWorld.open(chance, 1 + chance.below(3));
    try {
      for (let step = 0; step < STEPS; step++) {
        const machine = chance.pick(world.machines);
        changeAtRandom(machine, chance);
        await world.tell(machine);
        if (chance.happens(0.1)) await world.stop();
        world.start();
        await world.pass(CATCH_UP_MS);
        const place = { BATUTA_SEED: seed, step };
        deepStrictEqual({ ...place, ...statusesOf(world) }, {
          ...place,
          ...expectedStatuses(world.machines),
        });
      }
    } finally {
      await world.close();
    }
  }
});
