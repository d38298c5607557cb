// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the disruption controllers for one machine of a test. @module */

import { readPod } from "../../../adapters/kubernetes/objects.ts";
import {
  DisruptionPurpose as Purpose,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { Link } from "../../../resources/link/link.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { clusterDisruptionsController } from "../scheduling/cluster_disruptions.ts";
import { machineDisruptionController, type ProcedurePorts } from "./machine_disruption.ts";
import { NOTHING_TO_DRAIN } from "./testing.ts";
import { createWorld, reconcile } from "./testing_world.ts";
import { observerController } from "../observer/testing.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

/** A machine with one pod. `calls` lists the changes that the machine and its node have seen. */
export function start(id: string, members?: string) {
  const world = createWorld(members);
  const calls: string[] = [];
  const note = (call: string) => Promise.resolve(void calls.push(call));
  const pod = readPod({ metadata: { namespace: "shop", name: "web", uid: "1" } });
  const node = { pods: [pod], isStuck: false };
  const ports: ProcedurePorts = {
    clock: world.ports.clock,
    talos: {
      ...world.ports.talos,
      reboot: (_target, options) => note(options?.isPowerCycle ? "power-cycle" : "reboot"),
    },
    kubernetes: {
      ...NOTHING_TO_DRAIN,
      ...world.ports.kubernetes,
      listLeavingPods: () => Promise.resolve(node.pods),
      setUnschedulable: async (_cluster, _name, isSet) => {
        if (world.isCordoned !== isSet) await note(isSet ? "cordon" : "uncordon");
        world.isCordoned = isSet;
      },
      evict: async () => {
        node.pods = node.isStuck ? [{ ...pod, isTerminating: true }] : [];
        await note("evict");
        return { kind: "evicted" };
      },
    },
    shutDown: () => note("shutdown"),
    requests: {
      update: (_read, spec) => Promise.resolve(void world.put(DisruptionRequest, id, spec)),
    },
    teardown: {
      tearDown: () => Promise.resolve(world.edit(DisruptionRequest, id, { phase: "tearingDown" })),
    },
  };
  const [procedure, budget] = [
    machineDisruptionController(ports),
    clusterDisruptionsController(ports),
  ];
  const observer = observerController(ports);
  /** Runs both controllers for a while, and assigns the rollout slot of a reboot. */
  const run = async (stepMs = 0) => {
    let record;
    for (let round = 0; round < 10; round++) {
      await reconcile(world, observer, MachineObservation, id);
      record = (await reconcile(world, procedure, MachineDisruption, id))?.spec;
      if (record?.rebootSlot === RebootSlot.REQUESTED) {
        world.put(MachineSetSlots, "s", { reboots: [id] });
      }
      await reconcile(world, budget, ClusterDisruptions, "c");
      world.nowMs += stepMs;
    }
    return record;
  };
  const boot = (key: string) => {
    world.put(Link, id, { nodePublicKey: key });
    world.put(TalosSessionStatus, id, { boot: key });
  };
  const request = (powerCycle = false) =>
    world.put(DisruptionRequest, id, { purpose: Purpose.REBOOT, ticket: "t", powerCycle });
  world.isCordoned = false;
  boot("1");
  return { world, ports, node, calls, run, boot, request };
}
