// SPDX-License-Identifier: AGPL-3.0-or-later

/** One process of the simulated server. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import type { EngineMetrics } from "../../../lib/cosi/engine/metrics.ts";
import { type Runtime, startRuntime } from "../../../lib/cosi/engine/runtime.ts";
import type { ItemWait } from "../../../lib/cosi/engine/waits.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { faultyState } from "../../../lib/cosi/testing_faults.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { gitSourceStatusController } from "../../../controllers/fleet/git_sources/git_source_status.ts";
import type { SyncRequests } from "../../../controllers/fleet/git_sources/sync_requests.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { silentLogger } from "../../../lib/base/log.ts";
import { restoreCheckReconciler } from "../../../server/restore/restore_checks.ts";
import { DESTROYED_TYPES } from "../../../server/start/controllers.ts";
import { type Api, createApi } from "./api.ts";
import type { Service } from "../../../lib/rpc/grpc/service.ts";
import { ENGINE_STATUS_TYPES } from "../../../server/start/engine_status.ts";
import { Adapters } from "./adapters.ts";
import { unplannedRemovalReconciler } from "../../../controllers/clusters/allocation/unplanned_removals.ts";
import { canceledRemovalReconciler } from "../../../controllers/kubernetes/canceled_removals.ts";
import { createPorts, type Ports } from "./ports.ts";
import { CLUSTER, type World } from "../world/world.ts";
import type { Judge, Network } from "./network.ts";

/** The error of a call or a write whose outcome is unknown. */
export const LOST = new CodedError("unavailable", "The message is lost");

/** More writes and reconciles at one instant are a busy loop. */
const WORK_PER_MACHINE = 1_000;

/** The controllers that run in this much of the last work are named. */
const LOOP_SAMPLE = 200;

/** A server that runs until it crashes. */
export class Server {
  readonly adapters: Adapters;
  readonly api: Api;
  readonly syncRequests: SyncRequests = { sources: new Map() };
  readonly startedMs: number;
  readonly #world: World;
  readonly #runtime: Runtime;
  readonly #life = new AbortController();
  /** The number of writes and changing calls, before and after each, until the crash. */
  #pointsLeft = Infinity;
  /** The same for the writes of requests alone. */
  #requestPointsLeft = Infinity;
  #services: Service[] | undefined;
  readonly #looping = new Set<string>();
  #work = { atMs: 0, count: 0 };

  constructor(
    world: World,
    oracle: Judge,
    metrics: EngineMetrics,
    listControllers: (
      state: State & StateView,
      ports: Ports,
      api: Api,
      network: Network,
    ) => Controller[],
    wrapApiPorts: (ports: Ports) => Ports = (ports) => ports,
  ) {
    const { serverClock: clock, chance } = world;
    this.#world = world;
    this.startedMs = world.nowMs;
    this.adapters = new Adapters(world);
    const mayFail = (share: number, isPoint = share === 1): void => {
      if (isPoint) this.#pointsLeft--;
      if (this.isDead || chance.happens(world.lossRate * share)) throw LOST;
    };
    const faulty = faultyState(world.state, {
      before: ({ verb }) => {
        if (verb === "get" || verb === "list" || verb === "watchKind") return;
        this.#countWork();
        mayFail(0.1, true);
        if (chance.happens(world.slowRate / 10)) return clock.sleep(1);
      },
      after: ({ verb }) => verb === "update" ? mayFail(0.1, true) : undefined,
    });
    // As in the real server, reads are synchronous.
    const state: State & StateView = {
      ...faulty,
      peek: (ref) => world.state.peek(ref),
      snapshot: (kind, selection) => world.state.snapshot(kind, selection),
    };
    const network = { world, oracle, mayFail, signal: this.#life.signal };
    const ports = createPorts(network);
    this.api = createApi(network, wrapApiPorts(ports), () => {
      if (--this.#requestPointsLeft < 0) this.#pointsLeft = -1;
      this.#countWork();
      mayFail(0.1, true);
    });
    this.#runtime = startRuntime({
      state,
      // A busy server starts some reconciles late. The delay precedes all their reads.
      tracer: {
        span: (name, _attributes, work) =>
          name === "reconcile" && world.lagRate > 0 && chance.happens(world.lagRate)
            ? clock.sleep(1, this.#life.signal).then(work)
            : work(),
      },
      controllers: [...listControllers(state, ports, this.api, network), this.#syncGit()],
      reconcilers: [
        this.adapters.admission.claimants,
        unplannedRemovalReconciler(world.state, { nodes: this.api.nodePort, clock }),
        canceledRemovalReconciler(state, ports),
        restoreCheckReconciler({ ...ports, state: world.state, log: silentLogger }),
      ],
      ...world.publishesWaits && { shows: ENGINE_STATUS_TYPES },
      destroys: DESTROYED_TYPES,
      clock,
      metrics: { ...metrics, countWakeup: (controller) => this.#countWork(controller) },
      random: chance.next,
      backoff: { initialMs: 1_000, maximumMs: 20_000 },
      // A periodic resync would hide a missing trigger of a controller.
      resyncMs: 1e9,
      sliceMs: Infinity,
      onFatal: (error) => world.violate("fatal", String(error)),
    });
  }

  #syncGit(): Controller {
    const world = this.#world;
    return gitSourceStatusController({
      clock: world.serverClock,
      state: world.state,
      changes: this.api.changePort,
      requests: this.syncRequests,
      decompress: (bytes) => bytes,
      release: () => Promise.resolve(),
      fetchCommit(_remote, { known }) {
        const { commit, checkout } = world.head;
        return Promise.resolve({ commit, hostKey: undefined, ...commit !== known && { checkout } });
      },
    });
  }

  /** Virtual time stands still while controllers wake each other, so a busy loop would never end. */
  #countWork(controller?: string): void {
    const world = this.#world;
    if (this.#work.atMs !== world.nowMs) this.#work = { atMs: world.nowMs, count: 0 };
    const left = WORK_PER_MACHINE * world.machines.length - ++this.#work.count;
    if (left < LOOP_SAMPLE && controller !== undefined) this.#looping.add(controller);
    if (left !== 0) return;
    world.violate("loop", `${[...this.#looping].join(", ")} keep working while no time passes`);
    this.#pointsLeft = -1;
    void this.#runtime.stop();
  }

  /** The services that the CLI calls. */
  get services(): readonly Service[] {
    const own = { runtime: this.#runtime, requests: this.syncRequests };
    return this.#services ??= this.api.createServices(own);
  }

  get isDead(): boolean {
    return this.#pointsLeft < 0;
  }

  /** What `batuta ctl explain` would show. */
  get waits(): readonly ItemWait[] {
    return this.#runtime.waits.list();
  }

  /** The work that the controllers have not stored yet. */
  get runtime(): Pick<Runtime, "progressOf"> {
    return this.#runtime;
  }

  /** Whether `source sync` would still wait. */
  get isSyncing(): boolean {
    return this.#runtime.progressOf(GitSourceStatus, CLUSTER).isReconciling;
  }

  /** Lets the server die before or after one of its next writes or changing calls. */
  crashAfter(points: number): void {
    this.#pointsLeft = Math.min(this.#pointsLeft, points);
  }

  /** Lets the server die before or after one of the next writes of a request. */
  crashInRequest(points: number): void {
    this.#requestPointsLeft = points;
  }

  /** Ends the process. Calls that it has sent still arrive. A graceful end lets it finish its writes. */
  async kill(isGraceful = false): Promise<void> {
    if (!isGraceful) this.#pointsLeft = -1;
    this.#life.abort();
    let isStopped = false;
    const stopping = this.#runtime.stop().finally(() => void (isStopped = true));
    while (!isStopped) await this.#world.clock.tick(1_000);
    await stopping;
    this.#pointsLeft = -1;
    await this.adapters.close();
  }
}
