// SPDX-License-Identifier: AGPL-3.0-or-later

/** The clusters of a staged upgrade, each of one machine, with their defects and their kube-proxy. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { versionOfImage } from "../../../lib/lang/version.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ANNOTATION_MANAGED_BY_GITOPS } from "../../../resources/labels.ts";
import { isSameVersions, type Versions } from "../../../resources/talos/upgrade_path.ts";
import { NO_ANSWER } from "../server/network.ts";
import { BOOTSTRAP, configureServer, createCluster, createSet, plugIn } from "../world/cluster.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import type { World } from "../world/world.ts";

/** The versions of the staged upgrade. */
export const TARGET: Versions = { talosVersion: "1.14.0", kubernetesVersion: "1.36.0" };

const OFFERS = {
  "1.12.11": ["1.34.1", "1.35.0"],
  "1.13.9": ["1.34.1", "1.35.0", "1.36.0"],
  "1.14.0": ["1.34.1", "1.35.0", "1.36.0"],
};

const PROXY_ROLLOUT_MS = 30_000;
const NO_INSTALLER = new CodedError("notFound", "no such image");

/** What really happens in a cluster, and what its owner does. */
export class FleetCluster {
  /** The installer cannot be pulled, or the kubelet fails a minute after the last step. */
  defect: "none" | "fails" | "degrades" = "none";
  hold: "none" | "lock" | "pause" = "none";
  /** When the hold began, and when the tunnel was cut. */
  heldMs = Infinity;
  offlineMs = Infinity;
  /** When the first pull failed. */
  refusedMs = Infinity;
  /** When the machine reached the target. */
  finishedMs = Infinity;
  isManaged = false;
  /** The versions in its Cluster, as the oracle last saw them. */
  wanted: Versions;
  /** The version of kube-proxy in the API, and the one that runs until that is rolled out. */
  proxy: { readonly version: string; readonly before: string; readonly appliedMs: number };
  readonly machine: Machine;

  constructor(readonly world: World, readonly name: string, readonly initial: Versions) {
    const { talosVersion, kubernetesVersion: version } = this.wanted = initial;
    this.machine = plugIn(world, talosVersion);
    this.proxy = { version, before: version, appliedMs: 0 };
  }

  get running(): Versions {
    const { version, components } = this.machine;
    const kubernetesVersion = versionOfImage(components?.postedKubeletImage ?? "") ?? "";
    return { talosVersion: version, kubernetesVersion };
  }

  get isUpgrading(): boolean {
    return !isSameVersions(this.running, this.wanted);
  }

  get kubeProxy(): string {
    const { version, before, appliedMs } = this.proxy;
    return this.world.nowMs - appliedMs >= PROXY_ROLLOUT_MS ? version : before;
  }

  get hasBackup(): boolean {
    const { uuid } = this.world.get(ClusterUUID, this.name).spec;
    return this.world.etcdBackups.some((backup) => backup.uuid === uuid);
  }

  /** Since when its defect shows. */
  get brokenMs(): number {
    if (this.defect === "fails") return this.isUpgrading ? this.refusedMs : Infinity;
    return this.defect === "degrades" ? this.finishedMs + MINUTE_MS : Infinity;
  }

  /** Returns the versions in its Cluster if they have changed. */
  observe(): Versions | undefined {
    if (isSameVersions(this.running, TARGET)) {
      this.finishedMs = Math.min(this.finishedMs, this.world.nowMs);
    }
    const { talosVersion, kubernetesVersion } = this.world.get(Cluster, this.name).spec;
    const stored = { talosVersion, kubernetesVersion };
    return isSameVersions(stored, this.wanted) ? undefined : stored;
  }
}

/** Creates the clusters, and waits until they are ready. */
export async function startFleet(site: RolloutSite): Promise<FleetCluster[]> {
  const { world, world: { chance } } = site;
  const clusters = Array.from(
    { length: 4 + chance.below(4) },
    (_, at) =>
      new FleetCluster(world, `c${at}`, {
        talosVersion: chance.pick(["1.12.11", "1.13.9"]),
        kubernetesVersion: chance.pick(["1.34.1", "1.35.0"]),
      }),
  );
  connect(site, clusters);
  await configureServer(site, OFFERS);
  await site.publishCatalogue();
  for (const [at, cluster] of clusters.entries()) {
    const { name, machine, initial: { talosVersion: talos, kubernetesVersion: kubernetes } } =
      cluster;
    cluster.isManaged = cluster === clusters.at(-1) && chance.happens(0.5);
    if (chance.happens(0.15)) cluster.defect = chance.pick(["fails", "degrades"]);
    await createCluster(site, name, { talos, kubernetes }, {
      labels: { env: at < 3 ? "staging" : "prod" },
      annotations: cluster.isManaged ? { [ANNOTATION_MANAGED_BY_GITOPS]: "git source fleet" } : {},
    });
    await createSet(site, name, true);
    await site.user.add(machine, true, name);
  }
  await site.until(
    "all clusters are ready",
    () => clusters.every(({ name }) => peekResource(world.state, ClusterStatus, name)?.spec.ready),
  );
  return clusters;
}

function connect(site: RolloutSite, clusters: readonly FleetCluster[]): void {
  const { world } = site;
  const find = (machine: Machine) => clusters.find((each) => each.machine === machine);
  const reach = (name: string): FleetCluster => {
    const cluster = clusters.find((each) => each.name === name);
    if (!cluster?.machine.isReachable || !world.hasApiIn(name)) throw NO_ANSWER;
    return cluster;
  };
  site.extraControllers = [BOOTSTRAP, "backup.Etcd", "upgrade.Staged"];
  site.isUnhealthy = (machine) => {
    const cluster = find(machine);
    return cluster?.defect === "degrades" && world.nowMs >= cluster.brokenMs;
  };
  site.wrapPorts = (ports) => ({
    ...ports,
    talos: {
      ...ports.talos,
      async pullInstaller(target, ...rest) {
        await ports.talos.pullInstaller(target, ...rest);
        const cluster = find(world.machine(target.machineId));
        if (cluster?.defect !== "fails") return;
        cluster.refusedMs = Math.min(cluster.refusedMs, world.nowMs);
        throw NO_INSTALLER;
      },
    },
  });
  site.extraAdapters = () => ({
    retention: { last: 10, daily: 0, weekly: 0, monthly: 0 },
    manifests: {
      changedMs: (name) => clusters.find((each) => each.name === name)?.proxy.appliedMs ?? 0,
      isRolledOut: (target) =>
        Promise.try(() => reach(target.cluster)).then((each) =>
          each.kubeProxy === each.proxy.version
        ),
      async *sync(target, manifests, { isDryRun }) {
        const cluster = reach(target.cluster);
        const version = cluster.running.kubernetesVersion;
        const isCurrent = cluster.proxy.version === version;
        for (const ref of manifests) {
          if (!isCurrent && !isDryRun) {
            cluster.proxy = { version, before: cluster.kubeProxy, appliedMs: world.nowMs };
          }
          yield { ref, change: isCurrent ? "none" : "applied" };
        }
      },
    },
  });
}
