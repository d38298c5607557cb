// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts a run with a settled cluster. The real controllers create each kind of cluster once, and
 * every run begins with a copy of that state.
 *
 * @module
 */

import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { type Content, createResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { DefaultJoinToken } from "../../../resources/link/join_token.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { clusterSecrets } from "../evidence_ports.ts";
import { Disks } from "./disks.ts";
import type { Machine } from "./machine.ts";
import { DEFAULT_POLICY } from "./profile.ts";
import { CLUSTER, labelsOf, STEP_MS, type World } from "./world.ts";
import { MINUTE_MS, RolloutSite } from "./site.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import type { Member } from "./etcd.ts";
import { NEWEST_TALOS } from "./versions.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";

/** The choices that a cluster is created with. The control planes are the first machines. */
export interface Layout {
  readonly controlPlanes: number;
  readonly workers: number;
  readonly talos: string;
  readonly kubernetes: string;
  /** By default that of `talos`. */
  readonly contract?: string;
}

/** The options of a run. */
export interface ClusterOptions extends Partial<Layout> {
  readonly seed?: number;
  /** Runs before the server starts. */
  readonly prepare?: (site: RolloutSite) => void;
  /** The keys of `risks` that differ from the defaults. */
  readonly risks?: Content<typeof RiskPolicy>["spec"];
}

/** The layout unless a run chooses another. */
export const LAYOUT: Layout = {
  controlPlanes: 3,
  workers: 4,
  talos: "1.13.9",
  kubernetes: "1.34.1",
};

/** The Talos version of a seed's cluster: every other seed has the newest. */
export function talosOfSeed(seed: number): string {
  return seed % 2 === 0 ? NEWEST_TALOS : LAYOUT.talos;
}

/** The controller that starts etcd. Only a run that creates its own clusters needs it. */
export const BOOTSTRAP = "cluster.ClusterBootstrapStatus";

interface Snapshot {
  readonly resources: readonly RawResource[];
  readonly machines: readonly Pick<Machine, "hostname" | "config" | "boots">[];
  readonly members: readonly Member[];
  readonly takenMs: number;
}

/** Long enough for booted machines to become healthy. */
const BOOT_MS = 2 * MINUTE_MS;

const SNAPSHOTS = new Map<string, Snapshot>();

/** A healthy cluster whose server has just started, and has nothing to do. */
export async function startCluster(
  { seed = 1, risks = {}, prepare, ...chosen }: ClusterOptions = {},
): Promise<RolloutSite> {
  const layout = { ...LAYOUT, ...chosen };
  const key = JSON.stringify(layout);
  const snapshot = SNAPSHOTS.get(key) ?? await createSnapshot(layout);
  SNAPSHOTS.set(key, snapshot);
  const site = new RolloutSite(seed);
  await bootMachines(site.world, snapshot, layout);
  await site.world.restore(snapshot.resources);
  await site.user.edit(RiskPolicy, RISK_POLICY_ID, risks);
  prepare?.(site);
  await site.pass(3 * site.stepMs);
  site.world.trace.length = 0;
  site.world.note(`control planes: ${site.controlPlanes.map(({ id }) => id).join(" ")}`);
  return site;
}

/** Boots a machine that has Talos on its disk into maintenance mode. */
export function plugIn(world: World, talos = LAYOUT.talos): Machine {
  const machine = world.addMachine();
  machine.disks = new Disks(machine.id, ["Talos"]);
  machine.version = machine.installed = talos;
  return machine;
}

async function bootMachines(world: World, snapshot: Snapshot, { talos }: Layout): Promise<void> {
  await world.clock.tick(snapshot.takenMs - BOOT_MS - world.nowMs);
  for (const { hostname, config, boots } of snapshot.machines) {
    const machine = plugIn(world, talos);
    machine.hostname = hostname;
    machine.config = config;
    machine.start();
    machine.boots = boots;
  }
  for (const { hostname } of snapshot.members) addMember(world, world.machine(hostname));
  for (; world.nowMs < snapshot.takenMs; world.advance()) await world.clock.tick(2 * STEP_MS);
}

/** Makes a control plane a voting member of etcd. */
export function addMember({ etcd }: World, machine: Machine): void {
  machine.member = etcd.add(machine.hostname, machine.address, false);
}

async function createSnapshot(layout: Layout): Promise<Snapshot> {
  await using site = new RolloutSite(0);
  const { world, user } = site;
  const first = plugIn(world, layout.talos);
  while (world.machines.length < layout.controlPlanes + layout.workers) plugIn(world, layout.talos);
  for (const [at, machine] of world.machines.entries()) {
    const worker = at + 1 - layout.controlPlanes;
    machine.hostname = worker > 0 ? `worker-${worker}` : `cp-${at + 1}`;
  }
  await createResources(site, layout);
  await site.until("the first control plane boots", () => first.stage === "booting");
  addMember(world, first);
  await user.put(ClusterBootstrapStatus, CLUSTER, { spec: { bootstrapped: true } });
  await site.until(
    "the cluster is ready",
    () => world.machines.every(({ isReady, components }) => isReady && components?.isHealthy),
  );
  await site.pass(BOOT_MS);
  await site.stopServer();
  return {
    resources: site.backUp(),
    machines: world.machines,
    members: world.etcd.members,
    takenMs: world.nowMs,
  };
}

/** Writes the server's settings, and the user's resources for a cluster of all machines. */
export async function createResources(site: RolloutSite, layout: Layout): Promise<void> {
  await configureServer(site, { [layout.talos]: [layout.kubernetes] });
  const annotations = layout.contract ? { [SETTINGS.contract.key]: layout.contract } : {};
  await createCluster(site, CLUSTER, layout, { annotations });
  for (const isControlPlane of [true, false]) await createSet(site, CLUSTER, isControlPlane);
  for (const [at, machine] of site.world.machines.entries()) {
    await site.user.add(machine, at < layout.controlPlanes);
  }
}

/** @param offers The Kubernetes versions of each Talos version. */
export async function configureServer(
  { user }: RolloutSite,
  offers: Readonly<Record<string, string[]>>,
): Promise<void> {
  await user.put(RiskPolicy, RISK_POLICY_ID, { spec: DEFAULT_POLICY });
  await user.put(DefaultJoinToken, "default", { spec: { tokenId: "token" } });
  await user.put(SiderolinkAPIConfig, "config", {
    spec: {
      machineApiAdvertisedUrl: "grpc://server.example:8090",
      eventsPort: 8091,
      logsPort: 8092,
    },
  });
  for (const [version, compatibleKubernetesVersions] of Object.entries(offers)) {
    await user.put(OfferedTalosVersion, version, {
      spec: { version, compatibleKubernetesVersions },
    });
  }
}

/** Writes a cluster without machine sets. */
export async function createCluster(
  { world, user }: RolloutSite,
  name: string,
  { talos, kubernetes }: Pick<Layout, "talos" | "kubernetes">,
  metadata: Omit<Content<typeof Cluster>, "spec"> = {},
): Promise<void> {
  await createResource(world.state, ClusterSecret, name, {
    spec: { data: await clusterSecrets() },
  }, "cluster.ClusterSecretsController");
  await user.put(Cluster, name, {
    spec: { talosVersion: talos, kubernetesVersion: kubernetes },
    ...metadata,
  });
  await user.put(ClusterMaintenance, name, { spec: {} });
}

/** Writes a machine set without machines. */
export function createSet(
  { user }: RolloutSite,
  cluster: string,
  isControlPlane: boolean,
  spec: Content<typeof MachineSet>["spec"] = { updateStrategy: 1 },
): Promise<void> {
  const { [LABEL_MACHINE_SET]: id = "", ...labels } = labelsOf(isControlPlane, cluster);
  return user.put(MachineSet, id, { spec, labels });
}
