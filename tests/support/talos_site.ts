// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A test fixture for Talos upgrades: a cluster, with helpers for user actions and status checks.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { findResource, replaceResource } from "../../lib/cosi/typed.ts";
import type { ClusterWorld } from "../../lab/world.ts";
import { TalosUpgradeStatusSpec_Phase as Phase } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { TalosUpgradeStatus } from "../../resources/talos/talos_version.ts";
import { CLUSTER, createCluster, DEADLINE_MS, isReady } from "./emulated_cluster.ts";
import { createResource, listResources, TALOS_VERSION, within } from "./server_process.ts";
import { type Site, startSite } from "./site.ts";

const KUBERNETES = ["1.34.1", "1.35.0"];

/** Machines that boot and install quickly. */
export const PACE = {
  bootMs: 20,
  installMs: 100,
  serviceMs: 10,
  nodeReadyMs: 20,
  stopMs: 30,
  offMs: 30,
};

export type { Site };

/** Starts a site with fast machines and several versions of Talos. */
export function startUpgradeSite(cleanup: AsyncDisposableStack, count: number): Promise<Site> {
  const versions = Object.fromEntries(
    [TALOS_VERSION, "1.12.12", "1.13.9", "1.14.0"].map((version) => [version, KUBERNETES]),
  );
  return startSite(cleanup, count, { versions, machine: { pace: PACE } });
}

/** Makes a cluster of all machines, without a stabilization period, and waits until it is ready. */
export async function bringUp(
  { state, machines, world }: Pick<Site, "state" | "machines" | "world">,
  controlPlanes: number,
): Promise<ClusterWorld> {
  const ids = machines.map(({ uuid }) => uuid);
  await createCluster(state, ids.slice(0, controlPlanes), ids.slice(controlPlanes));
  await createResource(state, ClusterMaintenance, CLUSTER, { controlPlaneWatch: "0s" });
  await within(
    DEADLINE_MS,
    "the cluster is ready",
    async () =>
      await isReady(state) &&
      (await listResources(state, MachineUpgrade)).filter(({ spec }) => spec.installed).length ===
        ids.length,
  );
  const [cluster] = world.clusters().values();
  ok(cluster);
  return cluster;
}

/** Writes a version into the cluster. */
export async function setVersion(
  { state }: Pick<Site, "state">,
  talosVersion: string,
  annotations: Readonly<Record<string, string>> = {},
): Promise<void> {
  const cluster = await findResource(state, Cluster, CLUSTER);
  ok(cluster);
  await replaceResource(state, Cluster, cluster, {
    spec: { ...cluster.spec, talosVersion },
    annotations,
  });
}

/** Waits for a status, which is matched as `Phase last-version: error or step`. */
export async function untilStatus({ state }: Pick<Site, "state">, pattern: RegExp): Promise<void> {
  let text = "";
  await within(2 * DEADLINE_MS, String(pattern), async () => {
    const spec = (await findResource(state, TalosUpgradeStatus, CLUSTER))?.spec;
    text = `${Phase[spec?.phase ?? 0]} ${spec?.lastUpgradeVersion}: ${spec?.error || spec?.step}`;
    return pattern.test(text);
  }).catch((cause) => {
    throw new Error(`The status is "${text}"`, { cause });
  });
}
