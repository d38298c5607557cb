// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks each version change of a staged upgrade against what really happened to the clusters. @module */

import type { StagedUpgradeSpec } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { isSameVersions, type Versions } from "../../../resources/talos/upgrade_path.ts";
import { UNSEEN_MS, type World } from "../world/world.ts";
import type { FleetCluster } from "./fleet.ts";

/** Until a stored status shows a failure: a silent machine keeps its session and its status for 50 s. */
const UNNOTICED_MS = 55_000 + UNSEEN_MS;

/** Knows the reviewed plan and the user's actions, but not the progress that the server stores. */
export class Verifier {
  readonly skipped = new Set<string>();
  /** The clusters that were ever reported as failed. */
  readonly failed = new Set<string>();
  isPaused = false;
  readonly #written = new Set<string>();

  constructor(
    readonly world: World,
    readonly clusters: readonly FleetCluster[],
    public plan: StagedUpgradeSpec,
  ) {}

  #waveOf({ name }: FleetCluster): number {
    return this.plan.clusters.find((each) => each.name === name)?.wave ?? -1;
  }

  /** Called before the cluster takes new versions from the server. */
  checkWrite(cluster: FleetCluster, versions: Versions): void {
    const { nowMs } = this.world;
    const { concurrency = 0, maxFailures = 0, soakSeconds = 0 } = this.plan.settings ?? {};
    const write = `${cluster.name} to ${versions.talosVersion}/${versions.kubernetesVersion}`;
    const others = this.clusters.filter((each) => each !== cluster && !this.skipped.has(each.name));
    const isFirst = isSameVersions(cluster.wanted, cluster.initial);
    const unfinished = others.filter((each) =>
      this.#waveOf(each) >= 0 && this.#waveOf(each) < this.#waveOf(cluster) &&
      each.finishedMs + soakSeconds * 1000 > nowMs &&
      (this.#waveOf(each) === 0 || !this.failed.has(each.name))
    );
    const busy = others.filter((each) =>
      !isSameVersions(each.wanted, each.initial) && each.finishedMs === Infinity &&
      !this.failed.has(each.name)
    );
    const broken = others.filter((each) => nowMs - each.brokenMs > UNNOTICED_MS);
    // A cluster that has started may finish when the user resumes after a failure.
    const counted = broken.filter(({ name }) => !this.failed.has(name));
    const faults = {
      "is upgraded twice": this.#written.has(write),
      "starts before its wave": isFirst && unfinished.length > 0,
      "exceeds the concurrency limit": !this.failed.has(cluster.name) && busy.length >= concurrency,
      "starts together with the first cluster": isFirst && busy.length > 0 &&
        this.clusters.every(({ finishedMs }) => finishedMs === Infinity),
      "follows a broken canary": isFirst && broken.some((each) => this.#waveOf(each) === 0),
      "exceeds the failure budget": counted.length > maxFailures,
      "happens during a pause": this.isPaused,
      "changes a locked, paused or offline cluster": nowMs - cluster.heldMs > UNSEEN_MS ||
        nowMs - cluster.offlineMs > UNNOTICED_MS,
      "changes a managed or skipped cluster": cluster.isManaged || this.skipped.has(cluster.name),
      "interrupts an upgrade": cluster.isUpgrading,
      "has no backup": !cluster.hasBackup,
      "leaves kube-proxy behind": cluster.kubeProxy !== cluster.running.kubernetesVersion,
    };
    this.world.record("write: versions", write);
    this.#written.add(write);
    for (const [fault, isSo] of Object.entries(faults)) {
      if (isSo) this.world.violate("staged upgrade", `the write of ${write} ${fault}`);
    }
  }

  /** Called when the staged upgrade has completed. */
  checkEnd(target: Versions, stillFailed: readonly string[]): void {
    if (stillFailed.length > (this.plan.settings?.maxFailures ?? 0)) {
      this.world.violate("staged upgrade", `it completed although ${stillFailed} failed`);
    }
    for (const { name, running, kubeProxy, isManaged } of this.clusters) {
      if (isManaged || this.skipped.has(name) || stillFailed.includes(name)) continue;
      if (isSameVersions(running, target) && kubeProxy === target.kubernetesVersion) continue;
      this.world.violate("staged upgrade", `it completed before ${name} was upgraded`);
    }
  }
}
