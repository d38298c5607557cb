// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Simulated machines that boot, reboot, become unreachable and lose events, and the real status
 * controllers, in virtual time.
 *
 * The expected statuses are computed from the machines alone.
 *
 * @module
 */

import { clusterMachineStatusController } from "../../controllers/clusters/cluster_machine_status.ts";
import { clusterStatusController } from "../../controllers/clusters/cluster_status.ts";
import { controlPlaneStatusController } from "../../controllers/clusters/control_plane_status.ts";
import { HEALTHY_KUBERNETES } from "../../controllers/safety/evidence/testing.ts";
import { machineSetStatusController } from "../../controllers/clusters/machine_set_status.ts";
import { type Runtime, startRuntime } from "../../lib/cosi/engine/runtime.ts";
import type { ResourceType, SpecOf } from "../../lib/cosi/resource.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { type Content, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { LoadBalancerStatus } from "../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { TalosMachineStatus, TalosService } from "../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import type { Chance } from "./chance.ts";
import { VirtualClock } from "./virtual_clock.ts";

/** The names of the cluster and of its control plane. */
export const CLUSTER = "c";
export const SET = "c-control-planes";

const LABELS = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };

const STEP_MS = 500;

/** A machine as it really is. */
export interface SimulatedMachine {
  readonly id: string;
  boot: number;
  stage: Stage.BOOTING | Stage.RUNNING | Stage.REBOOTING;
  /** Its node is ready, and with it the machine. */
  isNodeReady: boolean;
  isEtcdHealthy: boolean;
  /** Whether the tunnel is up. */
  isConnected: boolean;
  /** Its API answers. */
  isAnswering: boolean;
  /** Whether the server has ever seen the machine ready. */
  wasReady: boolean;
}

/** One cluster in virtual time. */
export class StatusWorld {
  readonly clock = new VirtualClock();
  readonly machines: readonly [SimulatedMachine, ...SimulatedMachine[]];
  readonly #state: StateCore;
  readonly #chance: Chance;
  #runtime: Runtime | undefined;

  private constructor(state: StateCore, chance: Chance, clock: VirtualClock, count: number) {
    this.#state = state;
    this.#chance = chance;
    this.clock = clock;
    const others = Array.from({ length: count - 1 }, (_, index) => bootedMachine(`m${index + 1}`));
    this.machines = [bootedMachine("m0"), ...others];
  }

  /** Opens a cluster whose machines have just booted with their configurations. */
  static async open(chance: Chance, count: number): Promise<StatusWorld> {
    const clock = new VirtualClock();
    const state = await openState({ store: openMemoryStore(), clock });
    const world = new StatusWorld(state, chance, clock, count);
    await world.#put(Cluster, { id: CLUSTER, spec: {} });
    await world.#put(MachineSet, { id: SET, spec: {}, labels: LABELS });
    await world.#put(LoadBalancerStatus, { id: CLUSTER, spec: { healthy: true } });
    for (const machine of world.machines) await world.#join(machine);
    world.start();
    return world;
  }

  start(): void {
    const teardown = { tearDown: () => Promise.resolve(), releaseName: () => Promise.resolve() };
    this.#runtime ??= startRuntime({
      state: this.#state,
      controllers: [
        clusterMachineStatusController({ clock: this.clock, kubernetes: HEALTHY_KUBERNETES }),
        machineSetStatusController({ teardown }),
        controlPlaneStatusController(),
        clusterStatusController({ teardown }),
      ],
      clock: this.clock,
      random: this.#chance.next,
      sliceMs: Number.POSITIVE_INFINITY,
    });
  }

  async stop(): Promise<void> {
    const runtime = this.#runtime;
    this.#runtime = undefined;
    let isStopped = false;
    const stopping = (runtime?.stop() ?? Promise.resolve()).finally(() => void (isStopped = true));
    while (!isStopped) await this.clock.advance(10);
    await stopping;
  }

  /**
   * Advances the clock in small steps, because each change takes several reconciles to propagate.
   */
  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += STEP_MS) await this.clock.advance(STEP_MS);
  }

  async close(): Promise<void> {
    await this.stop();
    await this.#state.close();
  }

  /** The spec and the annotations of a status. */
  read<T extends ResourceType>(
    type: T,
    id: string,
  ): { readonly spec: SpecOf<T>; readonly annotations: Readonly<Record<string, string>> } {
    const found = peekResource(this.#state, type, id);
    if (found === undefined) throw new Error(`There is no ${type.type} "${id}"`);
    return { spec: found.spec, annotations: found.metadata.annotations };
  }

  /** Publishes the part of a machine's state that the server can observe. Events may be lost. */
  async tell(machine: SimulatedMachine): Promise<void> {
    const { id, boot, stage, isConnected, isAnswering } = machine;
    const isReady = isMachineReady(machine);
    const status = {
      ready: isReady,
      unmetConditions: isReady ? [] : [{ name: "nodeReady", reason: "not ready" }],
    };
    await this.#put(Link, { id, spec: { nodePublicKey: `boot-${boot}` } });
    await this.#put(Machine, { id, spec: { connected: isConnected } });
    const isHeard = isConnected && isAnswering;
    machine.wasReady ||= isReady && isHeard;
    await this.#put(TalosSessionStatus, {
      id,
      spec: { connected: isHeard, boot: `boot-${boot}` },
    });
    const copied = { [LABEL_CACHED_MACHINE]: id };
    if (isHeard) {
      const spec = { stage: stage as number, status };
      await this.#put(TalosMachineStatus, { id: `${id}/machine`, spec, labels: copied });
      const etcd = { running: machine.isEtcdHealthy, healthy: machine.isEtcdHealthy };
      await this.#put(TalosService, { id: `${id}/etcd`, spec: etcd, labels: copied });
    }
    if (isConnected && this.#chance.happens(0.8)) {
      const machineStatus = { stage, status };
      await this.#put(MachineStatusSnapshot, { id, spec: { machineStatus } });
    }
  }

  async #join(machine: SimulatedMachine): Promise<void> {
    const { id } = machine;
    const labels = { ...LABELS, [LABEL_MACHINE_SET]: SET };
    await this.#put(MachineSetNode, { id, spec: {}, labels });
    await this.#put(ClusterMachineIdentity, { id, spec: { etcdMemberId: 1n, nodename: id } });
    await this.#put(ClusterMachineConfig, { id, spec: {} });
    const applied = { clusterMachineConfigVersion: "1" };
    await this.#put(ClusterMachineConfigStatus, { id, spec: applied });
    await this.tell(machine);
    await this.#put(ClusterMachine, { id, spec: {}, labels });
  }

  #put<T extends ResourceType>(type: T, wanted: Content<T> & { id: string }): Promise<void> {
    return putResource(this.#state, type, wanted);
  }
}

function bootedMachine(id: string): SimulatedMachine {
  return {
    id,
    boot: 1,
    stage: Stage.BOOTING,
    isNodeReady: false,
    isEtcdHealthy: false,
    isConnected: true,
    isAnswering: true,
    wasReady: false,
  };
}

/** Whether a machine would say that it is ready. */
export function isMachineReady({ stage, isNodeReady, isEtcdHealthy }: SimulatedMachine): boolean {
  return stage === Stage.RUNNING && isNodeReady && isEtcdHealthy;
}
