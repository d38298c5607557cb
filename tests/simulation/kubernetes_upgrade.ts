// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A seeded simulation of Kubernetes upgrades.
 *
 * The user changes the desired version at any moment, images are missing or crash, machines are
 * locked, go offline, join and leave, and the server is killed. Machines apply their configurations
 * late and without rollout slots, so only the upgrade controller protects the version skew and the
 * control planes.
 *
 * @module
 */

import { TOLERABLE_CHECKS } from "../../controllers/safety/evidence/checks.ts";
import { createHealthGate } from "../../controllers/rollout/gate/gate.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../controllers/safety/evidence/testing.ts";
import { imagePullRequestController } from "../../controllers/kubernetes/upgrade/image_pull_request.ts";
import { imagePullStatusController } from "../../controllers/kubernetes/upgrade/image_pull_status.ts";
import { minorOf } from "../../controllers/kubernetes/upgrade/order.ts";
import { kubernetesRolloutController } from "../../controllers/kubernetes/upgrade/rollout.ts";
import { type Runtime, startRuntime } from "../../lib/cosi/engine/runtime.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { KubernetesRollout } from "../../resources/kubernetes/upgrade.ts";
import { Chance } from "./chance.ts";
import { CLUSTER, KubernetesMachine } from "./kubernetes_machine.ts";
import type { SimulationResult } from "./simulation.ts";
import { VirtualClock } from "./virtual_clock.ts";

const FIRST = "1.30.0";
const STEP_MS = 5_000;
const REST_STEPS = 1_500;

/** Runs one seed. */
export async function simulateKubernetesUpgrade(
  seed: number,
  steps = 400,
): Promise<SimulationResult> {
  const clock = new VirtualClock();
  const state = await openState({ store: openMemoryStore(), clock });
  const life = new Life(state, clock, new Chance(seed));
  try {
    await life.begin(seed % 2 === 0);
    for (let step = 0; step < steps; step++) {
      await life.disturb();
      await life.pass();
    }
    await life.rest();
    return { seed, problems: [...life.problems], trace: life.trace };
  } finally {
    await life.kill();
    await state.close();
  }
}

class Life {
  readonly problems = new Set<string>();
  readonly trace: string[] = [];
  readonly #machines = new Set<KubernetesMachine>();
  #runtime: Runtime | undefined;
  #wanted = FIRST;
  #isBlind = false;
  #count = 0;

  constructor(readonly state: StateCore, readonly clock: VirtualClock, readonly chance: Chance) {}

  get #rollout() {
    return peekResource(this.state, KubernetesRollout, CLUSTER)?.spec;
  }

  async begin(isParallel: boolean): Promise<void> {
    const policy = { parallelKubeletUpgrades: isParallel };
    await putResource(this.state, RiskPolicy, { id: RISK_POLICY_ID, spec: policy });
    await putResource(this.state, ClusterBootstrapStatus, {
      id: CLUSTER,
      spec: { bootstrapped: true },
    });
    for (let planes = this.chance.pick([1, 3]); planes > 0; planes--) await this.#join(true);
    for (let workers = isParallel ? 4 : 2; workers > 0; workers--) await this.#join(false);
    await this.#want(FIRST);
  }

  async #join(isControlPlane: boolean): Promise<void> {
    const machine = new KubernetesMachine(
      this.state,
      `${isControlPlane ? "plane" : "worker"}${this.#count++}`,
      isControlPlane,
    );
    this.#machines.add(machine);
    await machine.join(FIRST);
    this.trace.push(`${machine.id} joins`);
  }

  #want(kubernetesVersion: string): Promise<void> {
    this.trace.push(`wanted ${this.#wanted = kubernetesVersion}`);
    return putResource(this.state, Cluster, { id: CLUSTER, spec: { kubernetesVersion } });
  }

  #start(): Runtime {
    const { state, clock, chance } = this;
    const look = () => {
      const parts = [...this.#machines].flatMap(({ id, running }) =>
        [...running].map(([app, part]) => ({ ...part, app, node: id }))
      );
      const nodes = parts.filter(({ app }) => app === "kubelet").map((part) => ({
        ...part,
        name: part.node,
        silentSinceMs: undefined,
        skipsAudit: false,
      }));
      return this.#isBlind ? { error: "no answer" } : { nodes, pods: parts };
    };
    const pullImage = (_: unknown, image: string) =>
      image.endsWith(".9") ? Promise.reject(new Error("not found")) : Promise.resolve();
    const ports = {
      clock,
      watches: { look },
      talos: {
        ...HEALTHY_TALOS,
        etcdStatus: () => Promise.reject(new Error("There is no etcd")),
      },
      kubernetes: { ...HEALTHY_KUBERNETES, list: () => Promise.resolve([]) },
    };
    const inspect = (machine: string) => {
      const running = [...this.#machines].find(({ id }) => id === machine)?.running;
      const failing = TOLERABLE_CHECKS.filter((check) => running?.get(check)?.isReady === false);
      return Promise.resolve(failing.map((check) => ({ check, message: `${check} is not ready` })));
    };
    return startRuntime({
      state,
      controllers: [
        kubernetesRolloutController(ports, { ...createHealthGate(ports), inspect }),
        imagePullRequestController(),
        imagePullStatusController({ kubernetesCalls: { pullImage } }),
      ],
      clock,
      random: chance.next,
      // Yielding based on real time would make runs nondeterministic.
      sliceMs: Number.POSITIVE_INFINITY,
      onFatal: (error) => this.problems.add(`fatal: ${error}`),
    });
  }

  async kill(): Promise<void> {
    const stopped = this.#runtime?.stop();
    this.#runtime = undefined;
    await this.clock.advance(1_000);
    await stopped;
  }

  async disturb(): Promise<void> {
    const { chance } = this;
    const last = this.#rollout?.version ?? FIRST;
    if (chance.happens(this.#rollout?.activity ? 0.02 : 0.2)) {
      const other = `1.${minorOf(last) + chance.pick([0, 1, 1, 1])}.${
        chance.pick([0, 0, 1, 1, 6, 7, 9])
      }`;
      await this.#want(chance.happens(0.4) ? last : other);
    }
    if (chance.happens(this.#isBlind ? 0.5 : 0.02)) this.#isBlind = !this.#isBlind;
    if (chance.happens(0.005)) await this.#join(chance.happens(0.4));
    for (const machine of this.#machines) {
      if (chance.happens(machine.isOffline ? 0.1 : 0.005)) machine.isOffline = !machine.isOffline;
      if (machine.isControlPlane) continue;
      if (chance.happens(0.005)) machine.isLocked = !machine.isLocked;
      if (chance.happens(0.001) && this.#machines.delete(machine)) await machine.leave();
    }
  }

  async pass(): Promise<void> {
    this.#runtime ??= this.#start();
    for (const machine of this.#machines) await machine.live(this.chance);
    // The engine is still processing the updates of these machines.
    if (this.chance.happens(0.03)) await this.kill();
    await this.clock.advance(STEP_MS);
    const { activity, reason, error } = this.#rollout ?? {};
    const line = `${activity}: ${error || reason}`;
    if (this.trace.at(-1) !== line) this.trace.push(line);
    this.#judge();
  }

  #judge(): void {
    const machines = [...this.#machines];
    const parts = machines.flatMap(({ id, running }) =>
      [...running].map(([app, { version }]) => ({ id, app, version }))
    );
    for (const api of parts.filter(({ app }) => app === "kube-apiserver")) {
      for (const { id, app, version } of parts) {
        const lag = minorOf(api.version) - minorOf(version);
        const isAllowed = lag >= (app === api.app ? -1 : 0) && lag <= (app === "kubelet" ? 3 : 1);
        if (!isAllowed) {
          this.#violate(`${app} ${version} on ${id} beside the API server ${api.version}`);
        }
        if (version.endsWith(".9")) this.#violate(`${id} was told ${version}, which has no images`);
      }
    }
    const away = machines.filter(({ isControlPlane, running }) =>
      isControlPlane && running.values().some(({ isReady }) => !isReady)
    );
    if (away.length > 1) this.#violate(`${away.map(({ id }) => id)} are away at once`);
  }

  #violate(problem: string): void {
    if (!this.problems.has(problem)) this.trace.push(`VIOLATION ${problem}`);
    this.problems.add(problem);
  }

  /** Stops the faults and reverts a failed upgrade. All components must then reach one version. */
  async rest(): Promise<void> {
    this.#isBlind = false;
    for (const machine of this.#machines) machine.isLocked = machine.isOffline = false;
    for (let step = 0; step < REST_STEPS; step++) {
      await this.pass();
      const { version = FIRST, activity, error } = this.#rollout ?? {};
      if (error && this.#wanted !== version) await this.#want(version);
      const parts = [...this.#machines].flatMap(({ running }) => [...running.values()]);
      if (activity === "" && parts.every((part) => part.isReady && part.version === this.#wanted)) {
        return;
      }
    }
    this.problems.add(`no end: ${this.trace.at(-1)}`);
  }
}
