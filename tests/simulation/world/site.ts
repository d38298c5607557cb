// SPDX-License-Identifier: AGPL-3.0-or-later

/** The simulated world with a server that runs all rollout controllers, and the passing of its time. @module */

import { type EngineMetrics, noMetrics } from "../../../lib/cosi/engine/metrics.ts";
import { NAMESPACES } from "../../../resources/namespaces.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { publishDefinitions } from "../../../server/api/definitions.ts";
import type { Profile } from "./profile.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { ItemWait } from "../../../lib/cosi/engine/waits.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Client } from "../server/client.ts";
import { type Machine, withShortIds } from "./machine.ts";
import { Server } from "../server/server.ts";
import { World } from "./world.ts";
import type { Judge, Network } from "../server/network.ts";
import { CallLog } from "./calls.ts";
import { listRolloutControllers, type SimulatedAdapters } from "../server/controllers.ts";
import { runCryptoInline } from "../server/inline_crypto.ts";
import { RolloutUser } from "./user.ts";
import { reportClusters } from "../server/watches.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { listResources } from "../../../lib/cosi/typed.ts";
import { beginRestoreChecks } from "../../../server/restore/restore_checks.ts";
import type { Ports } from "../server/ports.ts";
import type { SimulationResult } from "../simulation.ts";
import type { Node } from "./nodes.ts";
import { withOutcomes } from "../server/outcomes.ts";

/** One minute of virtual time. */
export const MINUTE_MS = 60_000;

/** No rollout of a small cluster takes longer. */
const TIMEOUT_MS = 60 * MINUTE_MS;

/** The controllers that rollouts do without, and incidents need. */
const INCIDENT_CONTROLLERS = [
  "backup.Etcd",
  "cluster.ControlPlaneStatus",
  "etcd.",
  "incident.",
  "upgrade.Staged",
  "upgrade.MachineExtensions",
];

/** A cluster, its user, and a server that is started again after each crash. */
export class RolloutSite implements AsyncDisposable {
  readonly world: World;
  readonly calls: CallLog;
  readonly user: RolloutUser;
  /** Each runs in every step, before the server hears of the machines. */
  readonly onStep: (() => void)[] = [];
  server: Server | undefined;
  stepMs = 4_000;
  /** The share of status updates that come a step late. */
  lateShare = 0;
  /** How long the server stays down after a crash. */
  downtimeMs = 0;
  /** Decides whose kubelet fails its health check. */
  isUnhealthy: (machine: Machine) => boolean = () => false;
  /** Decides whose Node has the condition `NetworkUnavailable`, which Talos does not notice. */
  lacksNetwork: (machine: Machine) => boolean = () => false;
  /** Changes the ports of the next server process, for example to hide evidence from it. */
  wrapPorts: (ports: Ports) => Ports = (ports) => ports;
  /** Adds or replaces adapters of the next server process. */
  extraAdapters: (network: Network, ports: Ports) => SimulatedAdapters = () => ({});
  /** A crash loses the ephemeral resources, which replaces `world.state`. */
  losesEphemeralResources = false;
  /** Previews use the changed ports too, and not only the controllers. */
  wrapsApiPorts = false;
  /** The beginnings of the names of further controllers that the next server process runs. */
  extraControllers: readonly string[] = [];
  /** Decides which of its controllers the next server process starts. */
  runsController: (name: string) => boolean = () => true;
  metrics: EngineMetrics = noMetrics;
  /** Hears of the calls of the next server process. */
  judge: Judge;
  readonly #crypto = runCryptoInline();
  #restartMs = 0;
  #waits = new Set<string>();

  constructor(seed: number, fixed: Partial<Profile> = {}) {
    this.world = new World(seed, fixed);
    this.judge = this.calls = new CallLog(this.world);
    this.user = new RolloutUser(this.world, new Client(this));
    // Plans yield by real time, which would make a run unrepeatable.
    longLoops.isSpent = () => false;
  }

  get controlPlanes(): Machine[] {
    return this.world.machines.filter(({ isControlPlane }) => isControlPlane);
  }

  get workers(): Machine[] {
    return this.world.machines.filter(({ config }) => config?.isControlPlane === false);
  }

  /** The reason codes that `batuta ctl explain` would show. */
  get waitCodes(): string[] {
    return this.server?.waits.map(({ code }) => code) ?? [];
  }

  /** The waits that call for a person. */
  get callsForPerson(): ItemWait[] {
    return this.#listWaits().filter(({ severity }) => severity === "actionRequired");
  }

  /** The calls, faults, commands and new waits so far, and the present waits. */
  get timeline(): string {
    const waits = this.#listWaits().map((wait) => withShortIds(describeWait(wait)));
    return [...this.world.trace, "The server now waits for:", ...waits].join("\n");
  }

  /** From its next start on, the server stores its waits and its history, and handles incidents. */
  serveCli(): void {
    this.extraControllers = INCIDENT_CONTROLLERS;
    this.world.publishesWaits = true;
    this.onStep.push(() => void this.server?.api.history.save().catch(() => {}));
  }

  /** Stores the types and the features that the CLI asks for. No backup has them. */
  async publishCatalogue(): Promise<void> {
    await publishDefinitions(this.world.state, CATALOGUE, NAMESPACES);
    await this.user.put(FeaturesConfig, "features", { spec: {} });
  }

  /** Ends the server, which starts again after its downtime. */
  async crash(): Promise<void> {
    this.world.fault("the server crashes");
    await this.stopServer();
    this.#restartMs = this.world.nowMs + this.downtimeMs;
  }

  async step(ms = this.stepMs): Promise<void> {
    const { world } = this;
    if (this.server?.isDead) {
      await this.crash();
      if (this.losesEphemeralResources) {
        await world.restore(this.backUp());
        await this.user.put(FeaturesConfig, "features", { spec: {} });
      }
    }
    if (world.nowMs >= this.#restartMs) {
      this.server ??= new Server(
        world,
        this.judge,
        this.metrics,
        (state, ports, api, network) =>
          listRolloutControllers(
            state,
            this.wrapPorts(withOutcomes(ports, world)),
            api,
            network,
            this.extraControllers,
            this.extraAdapters(network, ports),
          ).filter(({ name }) => this.runsController(name)),
        this.wrapsApiPorts ? this.wrapPorts : undefined,
      );
    }
    world.advance();
    for (const machine of world.machines) this.#setHealth(machine);
    for (const node of world.nodes.values()) this.#setNetwork(node);
    for (const hook of this.onStep) hook();
    if (this.server !== undefined) {
      await Promise.all([this.server.adapters.report(this.lateShare), ...reportClusters(world)]);
    }
    await world.clock.tick(ms);
    this.#noteWaits();
  }

  /** Lets time pass, at most until the condition holds. Returns whether it does. */
  async pass(ms: number, isReached: () => boolean = () => false): Promise<boolean> {
    const endMs = this.world.nowMs + ms;
    while (!isReached() && this.world.nowMs < endMs) await this.step();
    return isReached();
  }

  /** Waits for something that must happen. */
  async until(expected: string, isReached: () => boolean, ms = TIMEOUT_MS): Promise<void> {
    this.expect(expected, await this.pass(ms, () => isReached() || this.world.problems.length > 0));
  }

  /** Lets time pass, in which the condition must hold. */
  async keeps(expected: string, holds: () => boolean, ms: number): Promise<void> {
    this.expect(expected, !await this.pass(ms, () => !holds()));
  }

  /** Throws with the timeline if the expectation is not met, or an invariant was violated. */
  expect(expected: string, isMet: boolean): void {
    const [violation] = this.world.problems;
    if (isMet && violation === undefined) return;
    const message = violation ?? withShortIds(`Expected that ${expected}`);
    this.world.note(`FAILED: ${message}`);
    throw new Error(`${message}\n${this.timeline}`);
  }

  list<T extends ResourceType>(type: T): readonly Resource<T>[] {
    return listResources(this.world.state, type);
  }

  /** Replaces the state, as a server does that starts from a backup. */
  async restore(backup: readonly RawResource[]): Promise<void> {
    await this.stopServer();
    await this.world.restore(backup);
    await beginRestoreChecks(this.world.state, this.world.serverClock.nowMs());
  }

  /** The outcome of a seeded run. */
  resultOf(seed: number): SimulationResult {
    const { problems, counts } = this.world;
    return { seed, problems, counts, trace: this.timeline.split("\n") };
  }

  async stopServer(isGraceful = false): Promise<void> {
    await this.server?.kill(isGraceful);
    this.server = undefined;
  }

  /** The resources that a server backup would hold. */
  backUp(): RawResource[] {
    return CATALOGUE.filter((type) => !type.ephemeral).flatMap((type) =>
      this.world.state.snapshot(type)
    );
  }

  #setHealth(machine: Machine): void {
    const [{ components, id }, fails] = [machine, this.isUnhealthy(machine)];
    if (components === undefined || components.failsHealthCheck === fails) return;
    components.failsHealthCheck = fails;
    this.world.fault(fails ? "unhealthy kubelet" : "ended", id);
  }

  #setNetwork(node: Node): void {
    if (node.lacksNetwork === this.lacksNetwork(node.machine)) return;
    node.lacksNetwork = !node.lacksNetwork;
    this.world.fault(node.lacksNetwork ? "NetworkUnavailable" : "ended", node.machine.id);
  }

  #listWaits(): ItemWait[] {
    return this.server?.waits.filter(({ code }) => code !== "NotApplicable") ?? [];
  }

  #noteWaits(): void {
    const before = this.#waits;
    this.#waits = new Set();
    for (const wait of this.#listWaits()) {
      const key = `${wait.controller} ${wait.id} ${wait.code}`;
      this.#waits.add(key);
      if (before.has(key)) continue;
      this.world.count(`wait: ${wait.code}`);
      if (wait.state === "stopped") this.world.violate("fatal", describeWait(wait));
      else this.world.note(describeWait(wait));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stopServer();
    await this.world.state.close();
    this.#crypto[Symbol.dispose]();
    Reflect.deleteProperty(longLoops, "isSpent");
  }
}

function describeWait({ controller, id, code, reason }: ItemWait): string {
  return `    wait ${id} ${code} (${controller.replace(/Controller$/, "")}): ${reason}`;
}
