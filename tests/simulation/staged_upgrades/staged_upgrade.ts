// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Simulates a staged upgrade across several minor versions, with a failing canary, offline sites,
 * locks, pauses, rollbacks and server kills. The staged upgrade, the state and the validation of its
 * writes are the real ones.
 *
 * @module
 */

import { create, fromBinary } from "@bufbuild/protobuf";
import { ANONYMOUS } from "../../../access/permissions/principal.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { createState, type StateCore } from "../../../lib/cosi/state/core.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import {
  StagedCluster_State as ClusterState,
  StagedUpgradeCommandSpec_Verb as Verb,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { EtcdBackupStoreStatus } from "../../../resources/backup/backup_store.ts";
import { EtcdManualBackup } from "../../../resources/backup/etcd_backups.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  StagedUpgradeCommand,
  StagedUpgradeConfig,
} from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import {
  StagedManifestSync,
  StagedUpgrade,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { createAuthorizer } from "../../../server/api/authorizer.ts";
import { startStagedUpgrades } from "../../../server/services/staged_upgrades/testing.ts";
import { Chance } from "../chance.ts";
import type { SimulationResult } from "../simulation.ts";
import { VirtualClock } from "../virtual_clock.ts";
import { Site } from "./site.ts";
import { Verifier } from "./verify.ts";

const NAME = "simulated";
const TICK_MS = 20_000;
/** The ticks after the faults end, in which the staged upgrade must complete. */
const FINAL_TICKS = 3_000;
const TARGET = { talosVersion: "1.14.0", kubernetesVersion: "1.36.0" };
const OFFERS = {
  "1.12.11": ["1.34.1", "1.35.0"],
  "1.13.9": ["1.34.1", "1.35.0", "1.36.0"],
  "1.14.0": ["1.34.1", "1.35.0", "1.36.0"],
};

/** One run of the server process. */
interface Server {
  readonly upgrades: ReturnType<typeof startStagedUpgrades>;
  readonly stop: AbortController;
  /** Kills the process at one of its next writes. */
  killAt: "before" | "after" | undefined;
  /** Until then, the statuses of the previous run are unchanged. */
  readonly staleUntilMs: number;
}

class World {
  readonly clock = new VirtualClock();
  readonly state: StateCore = createState({ store: openMemoryStore(), clock: this.clock }, []);
  readonly trace: string[] = [];
  readonly sites: Site[];
  verifier: Verifier | undefined;
  server: Server;

  constructor(readonly chance: Chance) {
    this.sites = Array.from(
      { length: 5 + chance.below(6) },
      (_, at) =>
        new Site(`c${at}`, at < 3 ? "staging" : "prod", {
          talosVersion: chance.pick(["1.12.11", "1.13.9"]),
          kubernetesVersion: chance.pick(["1.34.1", "1.35.0"]),
        }),
    );
    this.server = this.startServer();
  }

  get spec(): StagedUpgradeSpec {
    return peekResource(this.state, StagedUpgrade, NAME)?.spec ??
      create(StagedUpgrade.schema);
  }

  siteOf(name: string | undefined): Site {
    const site = this.sites.find((each) => each.name === name);
    if (site === undefined) throw new TypeError(`There is no site ${name}`);
    return site;
  }

  note(text: string): void {
    this.trace.push(`${new Date(this.clock.nowMs()).toISOString()} ${text}`);
  }

  startServer(): Server {
    const { state, clock } = this;
    const stop = new AbortController();
    const dieAt = (moment: Server["killAt"]): void => {
      if (server.killAt === moment && this.chance.happens(0.5)) stop.abort();
      if (stop.signal.aborted) throw new CodedError("unavailable", "The server was killed");
    };
    const write = async (verb: "create" | "update", draft: ResourceDraft, options = {}) => {
      dieAt("before");
      if (draft.metadata.type === Cluster.type) this.#onWrite(draft.metadata.id, draft.protoSpec);
      const result = await state[verb](draft, options);
      dieAt("after");
      return result;
    };
    const upgrades = startStagedUpgrades({
      state: new Proxy(state, {
        get: (_, name: keyof StateCore) =>
          name === "create" || name === "update"
            ? write.bind(undefined, name)
            : name === "writability"
            ? state.writability
            : (state[name] as () => unknown).bind(state),
      }),
      syncManifests: (sync) => {
        const [site, appliedMs] = [this.siteOf(sync.cluster), sync.appliedMs || clock.nowMs()];
        if (site.isOffline) return Promise.reject(new CodedError("unavailable", "No answer"));
        const isDone = clock.nowMs() - appliedMs >= 30_000;
        if (isDone) site.kubeProxy = site.running.kubernetesVersion;
        return Promise.resolve({ ...sync, appliedMs, isDone });
      },
      authorizer: createAuthorizer(CATALOGUE),
      clock,
      // It never advances, so the controllers poll only once in each tick.
      timers: new VirtualClock(),
    });
    const staleUntilMs = this.verifier ? clock.nowMs() + 2 * TICK_MS : 0;
    const server: Server = { upgrades, stop, killAt: undefined, staleUntilMs };
    return server;
  }

  #onWrite(name: string, bytes: Uint8Array): void {
    const { talosVersion, kubernetesVersion } = fromBinary(Cluster.schema, bytes);
    const site = this.siteOf(name);
    for (const each of clustersIn(this.spec, ClusterState.FAILED)) {
      this.verifier?.failed.add(each.name);
    }
    this.note(`${name} is set to ${talosVersion}/${kubernetesVersion}`);
    this.verifier?.checkWrite(site, { talosVersion, kubernetesVersion }, this.clock.nowMs());
    site.wanted = { talosVersion, kubernetesVersion };
    site.changedMs = this.clock.nowMs();
  }
}

async function begin(world: World): Promise<Verifier> {
  const { state, chance, sites, clock } = world;
  for (const [id, compatibleKubernetesVersions] of Object.entries(OFFERS)) {
    await putResource(state, OfferedTalosVersion, {
      id,
      spec: { version: id, compatibleKubernetesVersions },
    });
  }
  await putResource(state, EtcdBackupStoreStatus, {
    id: "store",
    spec: { configurationName: "local" },
  });
  for (const site of sites) {
    site.isManaged = site === sites.at(-1) && chance.happens(0.5);
    if (chance.happens(0.15)) site.defect = chance.pick(["fails", "degrades"]);
    await site.declare(state);
    await site.publish(state, clock.nowMs());
  }
  const settings = {
    ...TARGET,
    selector: "env",
    waves: [...chance.pick([[], ["env=staging"], ["30%", "70%"], ["env=staging", "80%"]])],
    soak: chance.pick(["2m", "10m"]),
    concurrency: 1 + chance.below(3),
    maxFailures: chance.pick([0, 0, 1, 2]),
  };
  const put = async (paused: boolean): Promise<void> => {
    const runAs = { name: ANONYMOUS.identity };
    await putResource(state, StagedUpgradeConfig, {
      id: NAME,
      spec: { ...settings, runAs, paused },
    });
    await world.server.upgrades.settle();
  };
  await put(true);
  const { spec } = world;
  world.siteOf(spec.clusters[0]?.name).defect = chance.pick(["none", "fails", "degrades"]);
  world.verifier = new Verifier(sites, spec);
  await put(false);
  return world.verifier;
}

/** Restarts a killed server after some downtime, which loses the ephemeral resources. */
async function restart(world: World): Promise<void> {
  const { state, chance, clock } = world;
  world.note("the server is killed");
  await world.server.upgrades.stop();
  await clock.advance(chance.pick([1_000, 90_000, 1_200_000]));
  for (const type of [EtcdManualBackup, StagedManifestSync, TalosSessionStatus]) {
    for (const { metadata } of [...state.snapshot(type)]) {
      await state.destroy(metadata, { owner: metadata.owner });
    }
  }
  world.server = world.startServer();
  await world.server.upgrades.settle();
}

async function disturb(world: World, isOver: boolean): Promise<void> {
  const { chance, state } = world;
  for (const site of world.sites) {
    const { hold, wanted } = site;
    if (chance.happens(site.isOffline ? 0.08 : 0.002)) site.isOffline = !site.isOffline && !isOver;
    if (hold !== "none" && chance.happens(0.08)) site.hold = "none";
    else if (!isOver && chance.happens(0.005)) site.hold = chance.pick(["lock", "pause"]);
    // The cluster's owner rolls a failing upgrade back.
    if (site.defect === "fails" && site.isUpgrading && chance.happens(0.1)) {
      site.wanted = site.running;
    }
    if (site.hold !== hold || site.wanted !== wanted) await site.declare(state);
  }
}

/** The user sometimes pauses. After a failure, the user fixes or skips each failed cluster. */
async function operate(world: World, verifier: Verifier, isOver: boolean): Promise<void> {
  const { chance, spec, server } = world;
  const control = async (verb: Verb, cluster = ""): Promise<void> => {
    const command = { id: crypto.randomUUID(), verb, cluster, actor: "the user" };
    await putResource(world.state, StagedUpgradeCommand, { id: NAME, spec: command });
    await server.upgrades.settle();
  };
  if (spec.phase === Phase.RUNNING && !isOver && chance.happens(0.01)) {
    verifier.isPaused = true;
    await control(Verb.PAUSE);
  }
  if (spec.phase === Phase.RUNNING || !chance.happens(0.1)) return;
  for (const { name } of spec.phase === Phase.FAILED ? clustersIn(spec, ClusterState.FAILED) : []) {
    const site = world.siteOf(name);
    const isRolledBack = site.defect === "fails" && !site.isUpgrading;
    if (isRolledBack || chance.happens(0.2)) {
      // A skipped canary is replaced.
      await control(Verb.SKIP, name);
      verifier.plan = world.spec;
      verifier.skipped.add(name);
    } else {
      site.defect = "none";
      if (world.clock.nowMs() > server.staleUntilMs) {
        await site.publish(world.state, world.clock.nowMs());
      }
    }
  }
  verifier.isPaused = false;
  await control(Verb.RESUME);
}

async function tick(world: World, verifier: Verifier, isOver: boolean): Promise<void> {
  const { chance, clock, state, sites, server } = world;
  await clock.advance(TICK_MS);
  await disturb(world, isOver);
  for (const site of clock.nowMs() > server.staleUntilMs ? sites : []) {
    site.work(state, chance, TARGET, clock.nowMs());
    await site.publish(state, clock.nowMs());
  }
  const before = world.spec.message;
  await operate(world, verifier, isOver);
  server.killAt = !isOver && chance.happens(0.12) ? chance.pick(["before", "after"]) : undefined;
  await server.upgrades.settle();
  server.killAt = undefined;
  if (!isOver && chance.happens(0.01)) server.stop.abort();
  if (server.stop.signal.aborted) await restart(world);
  for (const { name } of clustersIn(world.spec, ClusterState.FAILED)) verifier.failed.add(name);
  if (world.spec.message !== before) world.note(world.spec.message);
}

/** Runs one seed, with faults during the first `steps` ticks. */
export async function simulateStagedUpgrade(seed: number, steps = 400): Promise<SimulationResult> {
  const world = new World(new Chance(seed));
  const verifier = await begin(world);
  const { problems } = verifier;
  for (let at = 0; world.spec.phase !== Phase.COMPLETED && problems.length === 0; at++) {
    await tick(world, verifier, at >= steps);
    if (at > steps + FINAL_TICKS) problems.push(`it does not end: ${world.spec.message}`);
  }
  if (problems.length === 0) {
    verifier.checkEnd(TARGET, clustersIn(world.spec, ClusterState.FAILED).map(({ name }) => name));
  }
  await world.server.upgrades.stop();
  await world.state.close();
  return { seed, problems, trace: world.trace };
}
