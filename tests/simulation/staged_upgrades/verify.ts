// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks each version change of a staged upgrade against what really happened to the clusters. @module */

import type { StagedUpgradeSpec } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { isSameVersions, type Versions } from "../../../resources/talos/upgrade_path.ts";
import type { Site } from "./site.ts";

/** Knows the reviewed plan and the user's actions, but not the progress that the server stores. */
export class Verifier {
  readonly problems: string[] = [];
  readonly skipped = new Set<string>();
  /** The clusters that were ever reported as failed. */
  readonly failed = new Set<string>();
  isPaused = false;
  readonly #written = new Set<string>();

  constructor(readonly sites: readonly Site[], public plan: StagedUpgradeSpec) {}

  #waveOf({ name }: Site): number {
    return this.plan.clusters.find((cluster) => cluster.name === name)?.wave ?? -1;
  }

  /** Called before the site takes new versions from the server. */
  checkWrite(site: Site, versions: Versions, nowMs: number): void {
    const { concurrency = 0, maxFailures = 0, soakSeconds = 0 } = this.plan.settings ?? {};
    const write = `${site.name} to ${versions.talosVersion}/${versions.kubernetesVersion}`;
    const others = this.sites.filter((each) => each !== site && !this.skipped.has(each.name));
    const isFirst = isSameVersions(site.wanted, site.initial);
    const unfinished = others.filter((each) =>
      this.#waveOf(each) >= 0 && this.#waveOf(each) < this.#waveOf(site) &&
      each.finishedMs + soakSeconds * 1000 > nowMs &&
      (this.#waveOf(each) === 0 || !this.failed.has(each.name))
    );
    const busy = others.filter((each) =>
      !isSameVersions(each.wanted, each.initial) && each.finishedMs === Infinity &&
      !this.failed.has(each.name)
    );
    const broken = others.filter((each) => each.isBroken(nowMs));
    // A cluster that has started may finish when the user resumes after a failure.
    const counted = broken.filter(({ name }) => !this.failed.has(name));
    const faults = {
      "is upgraded twice": this.#written.has(write),
      "starts before its wave": isFirst && unfinished.length > 0,
      "exceeds the concurrency limit": !this.failed.has(site.name) && busy.length >= concurrency,
      "starts together with the first cluster": isFirst && busy.length > 0 &&
        this.sites.every(({ finishedMs }) => finishedMs === Infinity),
      "follows a broken canary": isFirst && broken.some((each) => this.#waveOf(each) === 0),
      "exceeds the failure budget": counted.length > maxFailures,
      "happens during a pause": this.isPaused,
      "changes a locked, paused or offline cluster": site.hold !== "none" || site.isOffline,
      "changes a managed or skipped cluster": site.isManaged || this.skipped.has(site.name),
      "interrupts an upgrade": site.isUpgrading,
      "has no backup": !site.hasBackup,
      "leaves kube-proxy behind": site.kubeProxy !== site.running.kubernetesVersion,
    };
    this.#written.add(write);
    for (const [fault, isSo] of Object.entries(faults)) {
      if (isSo) this.problems.push(`the write of ${write} ${fault}`);
    }
  }

  /** Called when the staged upgrade has completed. */
  checkEnd(target: Versions, stillFailed: readonly string[]): void {
    if (stillFailed.length > (this.plan.settings?.maxFailures ?? 0)) {
      this.problems.push(`it completed although ${stillFailed} failed`);
    }
    for (const { name, running, kubeProxy, isManaged } of this.sites) {
      if (isManaged || this.skipped.has(name) || stillFailed.includes(name)) continue;
      if (isSameVersions(running, target) && kubeProxy === target.kubernetesVersion) continue;
      this.problems.push(`it completed before ${name} was upgraded`);
    }
  }
}
