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
import { CodedError } from "../../../base/errors.ts";
import { silentLogger } from "../../../base/log.ts";
import { createState, type StateCore } from "../../../cosi/state/core.ts";
import type { State } from "../../../cosi/state/state.ts";
import { openMemoryStore } from "../../../cosi/store/memory.ts";
import { faultyState } from "../../../cosi/testing_faults.ts";
import { peekResource, putResource, removeResource } from "../../../cosi/typed.ts";
import {
  CreateStagedUpgradeRequestSchema,
  StagedCluster_State as ClusterState,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { EtcdBackupStoreStatus } from "../../../resources/backup/etcd_backup_store_status.ts";
import { EtcdManualBackup } from "../../../resources/backup/etcd_manual_backup.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { createAuthorizer } from "../../../server/api/authorizer.ts";
import { createPolicy } from "../../../server/api/policy.ts";
import { createDecompressor } from "../../../server/api/compression/dictionary.ts";
import { type Control, pause, resume, skip } from "../../../server/staged_upgrades/controls.ts";
import { StagedUpgrades } from "../../../server/staged_upgrades/staged_upgrades.ts";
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
  readonly upgrades: StagedUpgrades;
  readonly stop: AbortController;
  /** Kills the process at its next write. */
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
    return peekResource(this.state, StagedUpgrade, NAME)?.spec ?? create(StagedUpgrade.schema);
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
    const dieAt = (moment: Server["killAt"]) => (): void => {
      if (server.killAt === moment) stop.abort();
      if (stop.signal.aborted) throw new CodedError("unavailable", "The server was killed");
    };
    const update: State["update"] = (draft, options) => {
      if (draft.metadata.type === Cluster.type) this.#onWrite(draft.metadata.id, draft.protoSpec);
      return state.update(draft, options);
    };
    const observed = { ...faultyState(state, {}), update };
    const authorizer = createAuthorizer(CATALOGUE);
    const upgrades = new StagedUpgrades({
      state: {
        ...faultyState(observed, { before: dieAt("before"), after: dieAt("after") }),
        peek: (ref) => state.peek(ref),
        snapshot: (kind, selection) => state.snapshot(kind, selection),
      },
      policy: createPolicy({
        authorizer,
        types: CATALOGUE,
        state,
        decompressor: createDecompressor(),
      }),
      applyManifests: async (name, _all, signal) => {
        await clock.sleep(30_000, signal);
        const site = this.siteOf(name);
        if (site.isOffline || signal.aborted) throw new CodedError("unavailable", "No answer");
        site.kubeProxy = site.running.kubernetesVersion;
        return [];
      },
      authorizer,
      clock,
      log: silentLogger,
      signal: stop.signal,
    });
    const staleUntilMs = this.verifier ? clock.nowMs() + 2 * TICK_MS : 0;
    const server: Server = { upgrades, stop, killAt: undefined, staleUntilMs };
    return server;
  }

  #onWrite(name: string, bytes: Uint8Array): void {
    const { talosVersion, kubernetesVersion } = fromBinary(Cluster.schema, bytes);
    const site = this.siteOf(name);
    this.note(`${name} is set to ${talosVersion}/${kubernetesVersion}`);
    this.verifier?.checkWrite(site, { talosVersion, kubernetesVersion }, this.clock.nowMs());
    site.wanted = { talosVersion, kubernetesVersion };
    site.changedMs = this.clock.nowMs();
  }
}

async function begin(world: World): Promise<Verifier> {
  const { state, chance, sites, clock } = world;
  for (const [id, compatibleKubernetesVersions] of Object.entries(OFFERS)) {
    await putResource(state, OfferedTalosVersion, { id, spec: { compatibleKubernetesVersions } });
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
    soakSeconds: chance.pick([120, 600]),
    concurrency: 1 + chance.below(3),
    maxFailures: chance.pick([0, 0, 1, 2]),
  };
  const request = create(CreateStagedUpgradeRequestSchema, { name: NAME, settings });
  const { spec } = (await world.server.upgrades.create(request, ANONYMOUS)).upgrade;
  world.siteOf(spec.clusters[0]?.name).defect = chance.pick(["none", "fails", "degrades"]);
  return new Verifier(sites, spec);
}

/** Restarts a killed server after some downtime, which loses the requests for backups. */
async function restart(world: World): Promise<void> {
  const { state, chance, clock, sites } = world;
  world.note("the server is killed");
  await clock.advance(chance.pick([1_000, 90_000, 1_200_000]));
  for (const { name } of sites) await removeResource(state, EtcdManualBackup, name);
  world.server = world.startServer();
  await world.server.upgrades.recover();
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
  const control = (change: Control) => server.upgrades.control(NAME, ANONYMOUS, change);
  if (spec.phase === Phase.RUNNING && !isOver && chance.happens(0.01)) {
    await control((each) => pause(each, "by the user"));
    verifier.isPaused = true;
  }
  if (spec.phase === Phase.RUNNING || !chance.happens(0.1)) return;
  for (const { name } of spec.phase === Phase.FAILED ? clustersIn(spec, ClusterState.FAILED) : []) {
    const site = world.siteOf(name);
    const isRolledBack = site.defect === "fails" && !site.isUpgrading;
    if (isRolledBack || chance.happens(0.2)) {
      // A skipped canary is replaced.
      verifier.plan = (await control(skip(name))).spec;
      verifier.skipped.add(name);
    } else site.defect = "none";
  }
  await control(resume);
  verifier.isPaused = false;
}

async function tick(world: World, verifier: Verifier, isOver: boolean): Promise<void> {
  const { chance, clock, state, sites, server } = world;
  await clock.advance(TICK_MS);
  await disturb(world, isOver);
  await operate(world, verifier, isOver);
  for (const site of clock.nowMs() > server.staleUntilMs ? sites : []) {
    site.work(state, chance, TARGET, clock.nowMs());
    await site.publish(state, clock.nowMs());
  }
  const before = world.spec.message;
  server.killAt = !isOver && chance.happens(0.06) ? chance.pick(["before", "after"]) : undefined;
  await server.upgrades.reconcile();
  server.killAt = undefined;
  if (!isOver && chance.happens(0.01)) server.stop.abort();
  if (server.stop.signal.aborted) await restart(world);
  for (const { name } of clustersIn(world.spec, ClusterState.FAILED)) verifier.failed.add(name);
  if (world.spec.message !== before) world.note(world.spec.message);
}

/** Runs one seed, with faults during the first `steps` ticks. */
export async function simulateStagedUpgrade(seed: number, steps = 400): Promise<SimulationResult> {
  const world = new World(new Chance(seed));
  const verifier = world.verifier = await begin(world);
  const { problems } = verifier;
  for (let at = 0; world.spec.phase !== Phase.COMPLETED && problems.length === 0; at++) {
    await tick(world, verifier, at >= steps);
    if (at > steps + FINAL_TICKS) problems.push(`it does not end: ${world.spec.message}`);
  }
  if (problems.length === 0) {
    verifier.checkEnd(TARGET, clustersIn(world.spec, ClusterState.FAILED).map(({ name }) => name));
  }
  world.server.stop.abort();
  await world.state.close();
  return { seed, problems, trace: world.trace };
}
