// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A simulated server with the real controllers that generate, check, roll out and verify
 * configurations, and the resources that its adapters would write for five machines.
 *
 * @module
 */

// deno-lint-ignore batuta/no-sleep -- One turn of the loop, in which all that is ready runs.
import { setImmediate } from "node:timers/promises";
import { CodedError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/log.ts";
import { clusterMachineStatusController } from "../../../controllers/clusters/cluster_machine_status.ts";
import { clusterMachineConfigStatusController } from "../../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import { clusterMachineConfigController } from "../../../controllers/config/generate/cluster_machine_config.ts";
import { clusterMachineConfigPatchesController } from "../../../controllers/config/generate/cluster_machine_config_patches.ts";
import { machineJoinConfigController } from "../../../controllers/config/generate/machine_join_config.ts";
import { clusterRiskStatusController } from "../../../controllers/safety/risk/cluster_risk_status.ts";
import { machineVolumeStatusController } from "../../../controllers/safety/risk/machine_volume_status.ts";
import { machineSetSlotsController } from "../../../controllers/rollout/scheduler.ts";
import { machineUpgradeController } from "../../../controllers/lifecycle/upgrade/machine_upgrade.ts";
import { upgradeRolloutController } from "../../../controllers/lifecycle/upgrade/upgrade_rollout.ts";
import { clusterCanariesController } from "../../../controllers/rollout/verification/cluster_canaries.ts";
import { configVerificationController } from "../../../controllers/rollout/verification/config_verification.ts";
import { rebootVerificationController } from "../../../controllers/rollout/verification/reboot_verification.ts";
import { type Runtime, startRuntime } from "../../../lib/cosi/engine/runtime.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { createState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { faultyState } from "../../../lib/cosi/testing_faults.ts";
import { type Content, listResources, putResource } from "../../../lib/cosi/typed.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine as MachineResource, MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import {
  beginRestoreChecks,
  restoreCheckReconciler,
} from "../../../server/restore/restore_checks.ts";
import { createTeardownPort } from "../../../server/start/teardown_port.ts";
import { Chance } from "../chance.ts";
import { VirtualClock } from "../virtual_clock.ts";
import { Machine } from "./machine.ts";
import { rollbackControllers } from "./rollbacks.ts";
import { Nodes } from "./ports.ts";
import { disruptionControllers } from "../../../controllers/rollout/disruption/testing.ts";
import { recordControllers } from "../../../controllers/rollout/records/controllers.ts";

/** The name of the cluster. */
export const CLUSTER = "one";

/** The virtual time of one step. */
export const STEP_MS = 4_000;

const LOST = new CodedError("unavailable", "The message is lost");
const IMAGES = { factoryHost: "factory.example", template: undefined };

/** The state of one run. */
export class World {
  readonly clock = new VirtualClock();
  readonly chance: Chance;
  readonly nodes = new Nodes([1, 2, 3, 4, 5].map((at) => new Machine(at, at <= 3)), this.clock);
  readonly trace: string[] = [];
  readonly problems: string[] = [];
  state: StateCore = createState({ store: openMemoryStore(), clock: this.clock }, []);
  /** False hides from the health gate whether Talos has rendered the static pods' files. */
  seesRendering = true;
  /** Also runs the controllers that detect a failure and roll it back. */
  hasRollbacks = false;
  /** When a machine was last changed or rebooted by the server. */
  changedMs = 0;
  #server: { readonly runtime: Runtime; readonly stop: () => Promise<unknown> } | undefined;
  /** The number of calls after which the server dies. */
  #callsLeft = Infinity;
  readonly #reported = new Map<Machine, string>();

  constructor(seed: number) {
    this.chance = new Chance(seed);
  }

  note(text: string): void {
    this.trace.push(`${new Date(this.clock.nowMs()).toISOString().slice(11, 19)} ${text}`);
  }

  violate(text: string): void {
    this.note(`VIOLATION ${text}`);
    this.problems.push(text);
  }

  /** The reason codes of all waits. */
  waitCodes(): string[] {
    return this.#server?.runtime.waits.list().map(({ code }) => code) ?? [];
  }

  noteWaits(): void {
    for (const { controller, id, reason } of this.#server?.runtime.waits.list() ?? []) {
      this.note(`${controller} ${id}: ${reason}`);
    }
  }

  put<T extends ResourceType>(type: T, id: string, content: Content<T>): Promise<void> {
    return putResource(this.state, type, { id, ...content });
  }

  list<T extends ResourceType>(type: T): readonly Resource<T>[] {
    return listResources(this.state, type);
  }

  /** Lets the server die before or after one of its next calls. */
  crashAfter(calls: number): void {
    this.#callsLeft = Math.min(this.#callsLeft, calls);
  }

  backup(): RawResource[] {
    return CATALOGUE.filter((type) => !type.ephemeral).flatMap((type) => this.state.snapshot(type));
  }

  /** Replaces the state, as a server does that starts from a backup. */
  async restore(resources: readonly RawResource[]): Promise<void> {
    await this.close();
    this.state = createState({ store: openMemoryStore(), clock: this.clock }, resources);
    await beginRestoreChecks(this.state, this.clock.nowMs());
  }

  async close(): Promise<void> {
    await this.#kill();
    await this.state.close();
  }

  async step(): Promise<void> {
    if (this.#callsLeft < 0 && this.#server !== undefined) {
      this.note("the server is killed");
      await this.#kill();
    }
    this.nodes.advance();
    for (const machine of this.nodes.machines) await this.#report(machine);
    this.#server ??= this.#start();
    for (const share of [0.2, 0.8]) {
      await setImmediate();
      await this.clock.advance(STEP_MS * share);
    }
    await setImmediate();
  }

  #start() {
    const { state, clock, nodes } = this;
    this.#callsLeft = Infinity;
    const mayFail = (): void => {
      if (--this.#callsLeft < 0) throw LOST;
    };
    const noteChange = (text: string): void => {
      this.note(text);
      this.changedMs = clock.nowMs();
    };
    const ports = {
      talos: nodes.talos(mayFail, noteChange, this.seesRendering),
      kubernetes: nodes.kubernetes(mayFail),
      clock,
      teardown: createTeardownPort(state),
      installImages: IMAGES,
      lastLogLines: () => Promise.resolve([]),
    };
    const whileAlive = () => this.#callsLeft < 0 ? Promise.reject(LOST) : Promise.resolve();
    const runtime = startRuntime({
      state: faultyState(state, { before: whileAlive, after: whileAlive }),
      controllers: [
        machineJoinConfigController(),
        clusterMachineConfigPatchesController({ textOf: ({ spec }) => spec.data }),
        clusterMachineConfigController(IMAGES),
        clusterRiskStatusController({ ...ports, manifestText: ({ spec }) => spec.data }),
        machineVolumeStatusController(ports),
        rebootVerificationController(ports),
        configVerificationController(ports),
        clusterCanariesController(ports),
        machineSetSlotsController(ports),
        ...recordControllers({ clock: ports.clock, history: { list: () => [] } }),
        ...disruptionControllers(ports),
        clusterMachineConfigStatusController(ports),
        clusterMachineStatusController(ports),
        machineUpgradeController(ports),
        upgradeRolloutController(ports),
        ...this.hasRollbacks ? rollbackControllers(ports) : [],
      ],
      reconcilers: [restoreCheckReconciler({ ...ports, state, log: silentLogger })],
      clock,
      random: this.chance.next,
      backoff: { initialMs: 2_000, maximumMs: 20_000 },
      // A periodic resync would hide a missing trigger of a controller.
      resyncMs: 1e9,
      sliceMs: Infinity,
      onFatal: (error) => this.violate(`fatal: ${error}`),
    });
    return { runtime, stop: runtime.stop };
  }

  async #kill(): Promise<void> {
    this.#callsLeft = -1;
    let isStopped = this.#server === undefined;
    const stopping = this.#server?.stop().finally(() => void (isStopped = true));
    while (!isStopped) await this.clock.advance(100);
    await stopping;
    this.#server = undefined;
    this.#reported.clear();
  }

  async #report(machine: Machine): Promise<void> {
    const { id, boot, isReachable: connected, version, address } = machine;
    const ready = this.nodes.isReady(machine);
    const summary = [boot, connected, ready].join();
    if (this.#reported.get(machine) === summary) return;
    this.#reported.set(machine, summary);
    await this.put(Link, id, { spec: { nodePublicKey: boot } });
    await this.put(MachineResource, id, { spec: { managementAddress: id, connected } });
    const network = { addresses: [`${address}/24`] };
    await this.put(MachineStatus, id, {
      spec: { connected, talosVersion: `v${version}`, schematic: {}, network },
    });
    const unmetConditions = ready ? [] : [{ name: "services", reason: "kubelet not running" }];
    await this.put(TalosMachineStatus, `${id}/machine`, {
      spec: { stage: Stage.MACHINE_STAGE_RUNNING, status: { ready, unmetConditions } },
      labels: { [LABEL_CACHED_MACHINE]: id },
    });
    await this.put(TalosSessionStatus, id, {
      spec: { connected, boot },
      labels: { [LABEL_CLUSTER]: CLUSTER },
    });
  }
}
