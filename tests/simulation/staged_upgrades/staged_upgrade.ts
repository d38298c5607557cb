// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `staged-upgrade`: several clusters are upgraded across minor versions, with a
 * failing canary, offline sites, locks, pauses, rollbacks and server crashes.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { ANONYMOUS } from "../../../access/permissions/principal.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import {
  StagedCluster_State as ClusterState,
  StagedUpgradeCommandSpec_Verb as Verb,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import {
  StagedUpgradeCommand,
  StagedUpgradeConfig,
} from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import type { SimulationResult } from "../simulation.ts";
import { MINUTE_MS, RolloutSite } from "../world/site.ts";
import { type FleetCluster, startFleet, TARGET } from "./fleet.ts";
import { Verifier } from "./verify.ts";

const NAME = "simulated";

/** The time after the faults, in which the staged upgrade must complete. */
const REST_MS = 8 * 60 * MINUTE_MS;

/** Runs one seed, with faults for this many steps. */
export async function simulateStagedUpgrade(seed: number, steps = 300): Promise<SimulationResult> {
  await using site = new RolloutSite(seed);
  const { world } = site;
  site.stepMs = 12_000;
  site.losesEphemeralResources = true;
  const clusters = await startFleet(site);
  const run = new Run(site, clusters, await begin(site, clusters));
  await site.user.edit(StagedUpgradeConfig, NAME, { paused: false });
  let endMs = Infinity;
  for (let at = 0; specOf(site).phase !== Phase.COMPLETED && world.problems.length === 0; at++) {
    if (at === steps) endMs = world.nowMs + REST_MS;
    await run.step(at >= steps);
    if (world.nowMs > endMs) world.violate("progress", `it does not end: ${specOf(site).message}`);
  }
  if (world.problems.length === 0) run.verifier.checkEnd(TARGET, listFailed(site));
  return site.resultOf(seed);
}

function specOf({ world }: RolloutSite): StagedUpgradeSpec {
  return peekResource(world.state, StagedUpgrade, NAME)?.spec ?? create(StagedUpgrade.schema);
}

function listFailed(site: RolloutSite): string[] {
  return clustersIn(specOf(site), ClusterState.FAILED).map(({ name }) => name);
}

/** Creates the staged upgrade with a pause, so that its canary is known before it starts. */
async function begin(site: RolloutSite, clusters: readonly FleetCluster[]): Promise<Verifier> {
  const { world, world: { chance } } = site;
  await site.user.put(StagedUpgradeConfig, NAME, {
    spec: {
      ...TARGET,
      selector: "env",
      waves: [...chance.pick([[], ["env=staging"], ["30%", "70%"], ["env=staging", "80%"]])],
      soak: chance.pick(["2m", "10m"]),
      concurrency: 1 + chance.below(3),
      maxFailures: chance.pick([0, 0, 1, 2]),
      runAs: { name: ANONYMOUS.identity },
      paused: true,
    },
  });
  await site.until("it is planned", () => specOf(site).clusters.length > 0);
  const canary = clusters.find(({ name }) => name === specOf(site).clusters[0]?.name);
  if (canary !== undefined) canary.defect = chance.pick(["none", "fails", "degrades"]);
  return new Verifier(world, clusters, specOf(site));
}

class Run {
  #message = "";

  constructor(
    readonly site: RolloutSite,
    readonly clusters: readonly FleetCluster[],
    readonly verifier: Verifier,
  ) {
    site.onStep.push(() => this.#observe());
  }

  async step(isOver: boolean): Promise<void> {
    const { site, site: { world: { chance } } } = this;
    this.#observe();
    for (const cluster of this.clusters) await this.#disturb(cluster, isOver);
    await this.#operate(isOver);
    if (!isOver && chance.happens(0.03)) {
      site.downtimeMs = chance.pick([0, 0, 90_000, 90_000, 1_200_000]);
      // The versions of a cluster are written as a request.
      if (chance.happens(0.5)) site.server?.crashInRequest(chance.below(3));
      else site.server?.crashAfter(chance.below(20));
    }
    await site.step(site.server === undefined ? MINUTE_MS : site.stepMs);
  }

  /** Sends a command, and waits until the server has acknowledged it. */
  async control(verb: Verb, cluster = ""): Promise<void> {
    const { site, site: { world } } = this;
    world.command(Verb[verb].toLowerCase(), cluster);
    const id = String(world.commands);
    await site.user.put(StagedUpgradeCommand, NAME, {
      spec: { id, verb, cluster, actor: "the user" },
    });
    await site.pass(REST_MS, () => specOf(site).observedCommand === id);
    this.#observe();
  }

  #observe(): void {
    const { site, verifier } = this;
    for (const name of listFailed(site)) verifier.failed.add(name);
    for (const cluster of this.clusters) {
      const versions = cluster.observe();
      if (versions === undefined) continue;
      verifier.checkWrite(cluster, versions);
      cluster.wanted = versions;
    }
    const { message } = specOf(site);
    if (message !== this.#message) site.world.note(this.#message = message);
  }

  async #disturb(cluster: FleetCluster, isOver: boolean): Promise<void> {
    const { world, user, world: { chance, nowMs } } = this.site;
    const { name, machine } = cluster;
    const isOffline = cluster.offlineMs <= nowMs;
    if (isOffline ? chance.happens(0.05) : !isOver && chance.happens(0.002)) {
      world.fault(isOffline ? "ended" : "offline", name);
      cluster.offlineMs = isOffline ? Infinity : nowMs;
      machine.tunnelCutUntilMs = isOffline ? 0 : Infinity;
    }
    if (cluster.hold !== "none" ? chance.happens(0.05) : !isOver && chance.happens(0.004)) {
      const hold = cluster.hold = cluster.hold === "none" ? chance.pick(["lock", "pause"]) : "none";
      cluster.heldMs = hold === "none" ? Infinity : nowMs;
      world.command(`hold: ${hold}`, name);
      await user.edit(Cluster, name, {}, {
        [ANNOTATION_CLUSTER_LOCKED]: hold === "lock" ? "" : undefined,
      });
      await user.edit(ClusterMaintenance, name, { pause: hold === "pause" ? {} : undefined });
    }
    // The cluster's owner rolls a failing upgrade back.
    if (cluster.defect === "fails" && cluster.brokenMs <= nowMs && chance.happens(0.06)) {
      world.command("roll back", name);
      await user.edit(Cluster, name, cluster.wanted = cluster.running);
    }
  }

  /** The user sometimes pauses. After a failure, the user fixes or skips each failed cluster. */
  async #operate(isOver: boolean): Promise<void> {
    const { site, verifier, site: { world, world: { chance } } } = this;
    if (specOf(site).phase === Phase.RUNNING && !isOver && chance.happens(0.01)) {
      await this.control(Verb.PAUSE);
      verifier.isPaused = true;
    }
    const { phase } = specOf(site);
    if (phase === Phase.RUNNING || !chance.happens(0.1)) return;
    const failed = phase === Phase.FAILED ? listFailed(site) : [];
    for (const cluster of this.clusters.filter(({ name }) => failed.includes(name))) {
      const isRolledBack = cluster.defect === "fails" && !cluster.isUpgrading;
      if (isRolledBack || chance.happens(0.2)) {
        // A skipped canary is replaced.
        await this.control(Verb.SKIP, cluster.name);
        verifier.plan = specOf(site);
        verifier.skipped.add(cluster.name);
      } else {
        world.command("fix", cluster.name);
        cluster.defect = "none";
      }
    }
    verifier.isPaused = false;
    await this.control(Verb.RESUME);
  }
}
