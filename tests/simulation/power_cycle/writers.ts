// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The writers that change a cluster's configuration, each with the resources that it stores. They
 * write past the preview, so that only the controllers can stop a bad change.
 *
 * @module
 */

import { removeResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret, secretId } from "../../../resources/config/config_secret.ts";
import * as L from "../../../resources/labels.ts";
import { DefaultJoinToken } from "../../../resources/link/join_token.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { ClusterSite, SiteRevision } from "../../../resources/site/site.ts";
import { SchematicConfiguration } from "../../../resources/talos/extensions.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { clusterSecrets, endpointOf } from "../evidence_ports.ts";
import { FATAL_PARAMETER } from "./machine.ts";
import { CLUSTER, type World } from "./world.ts";

const IN_CLUSTER = { [L.LABEL_CLUSTER]: CLUSTER };
const SETS = { planes: L.LABEL_CONTROL_PLANE_ROLE, workers: L.LABEL_WORKER_ROLE };

const document = (fields: string) => `---\n{apiVersion: v1alpha1, kind: ${fields}}\n`;
const hostOf = (isBad: boolean, serial: number) => `203.0.113.${(isBad ? 200 : 1) + serial % 50}`;

/** Patches in a good and a bad form. Neither breaks anything at once. */
export const PATCHES = {
  mirror: (isBad, serial) =>
    document(
      "RegistryMirrorConfig, name: registry.k8s.io, skipFallback: true, " +
        `endpoints: [{url: "http://${hostOf(isBad, serial)}"}]`,
    ),
  resolver: (isBad, serial) =>
    document(`ResolverConfig, nameservers: [{address: ${hostOf(isBad, serial)}}]`),
  containerd: (isBad, serial) =>
    document(`CRICustomizationConfig, name: a, content: "SystemdCgroup = ${isBad} # ${serial}"`),
  firewall: (isBad, serial) =>
    document("NetworkDefaultActionConfig, ingress: block") + document(
      `NetworkRuleConfig, name: a, ingress: [{subnet: 10.0.0.0/24}], portSelector: {protocol: tcp, ` +
        `ports: [${isBad ? "6443, 50000-50001" : "2379-50001"}, ${60_000 + serial}]}`,
    ) + document(
      "NetworkRuleConfig, name: b, ingress: [{subnet: 10.0.0.0/24}], " +
        "portSelector: {protocol: udp, ports: [4789]}",
    ),
  module: (isBad, serial) =>
    document(
      `KernelModuleConfig, name: a, parameters: [${isBad ? FATAL_PARAMETER : "a"}=${serial}]`,
    ),
  // The risk check does not look into the metadata, but Talos does.
  audit: (isBad, serial) =>
    document(
      "KubeAuditPolicyConfig, configuration: {apiVersion: audit.k8s.io/v1, kind: Policy, " +
        `rules: [{level: Metadata}], metadata: {${isBad ? "title" : "name"}: a${serial}}}`,
    ),
  encryption: (isBad, serial) =>
    isBad
      ? document(
        "VolumeConfig, name: EPHEMERAL, encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}]}",
      )
      : document(`SysctlConfig, params: {vm.swappiness: "${serial}"}`),
  subnet: (isBad) =>
    document(`KubeNetworkConfig, serviceSubnets: [${isBad ? "10.112.0.0/12" : "10.96.0.0/12"}]`),
} as const satisfies Record<string, (isBad: boolean, serial: number) => string>;

/** The name of a patch. */
export type PatchName = keyof typeof PATCHES;

/** The people and programs that change the cluster. */
export class Writers {
  readonly #world: World;
  #serial = 0;

  constructor(world: World) {
    this.#world = world;
  }

  /** Adopts a running cluster. Its machines have settings of their own, which they lose. */
  async adopt(own: readonly PatchName[], hasCanarySet: boolean): Promise<void> {
    const world = this.#world;
    await this.#createCluster(hasCanarySet);
    await this.#putCluster("1.14.0", {
      [L.ANNOTATION_CLUSTER_LOCKED]: "",
      [L.ANNOTATION_IMPORT_IN_PROGRESS]: "",
    });
    const configs = () =>
      world.list(ClusterMachineConfig).filter(({ spec }) => spec.data.length > 0);
    for (let step = 0; step < 5 && configs().length < world.nodes.machines.length; step++) {
      await world.step();
    }
    for (const machine of world.nodes.machines) {
      const data = configs().find(({ metadata }) => metadata.id === machine.id)?.spec.data;
      machine.apply(
        new TextDecoder().decode(data) + own.map((name) => PATCHES[name](false, 0)).join(""),
      );
      machine.reboot(world.clock.nowMs());
    }
    for (let step = 0; step < 8; step++) await world.step();
    world.note(`the cluster is adopted, without its own ${own.join(" and ") || "settings"}`);
    await this.#putCluster("1.14.0", { [L.ANNOTATION_ACCEPT_IMPORT_CHANGES]: "" });
  }

  /** @param scope A machine set, a machine, or empty for the cluster. */
  async patch(name: PatchName, isBad: boolean, scope = ""): Promise<void> {
    const own = name === "audit" ? "planes" : scope;
    this.#world.note(`a ${isBad ? "bad" : "good"} ${name} patch for ${own || "the cluster"}`);
    const label = own in SETS ? L.LABEL_MACHINE_SET : L.LABEL_CLUSTER_MACHINE;
    await this.#world.put(ConfigPatch, `${isBad ? "bad" : "good"}-${name}`, {
      spec: { data: PATCHES[name](isBad, ++this.#serial) },
      labels: { ...IN_CLUSTER, ...own !== "" && { [label]: own } },
    });
    await removeResource(this.#world.state, ConfigPatch, `${isBad ? "good" : "bad"}-${name}`);
  }

  /** A change set from git: it writes several patches and prunes the others. */
  async sync(patches: readonly (readonly [PatchName, boolean])[]): Promise<void> {
    this.#world.note("git prunes all patches");
    for (const { metadata: { id } } of this.#world.list(ConfigPatch)) {
      await removeResource(this.#world.state, ConfigPatch, id);
    }
    for (const [name, isBad] of patches) await this.patch(name, isBad);
  }

  /** Sets the secret with the address of the time server. */
  async setSecret(isBad: boolean): Promise<void> {
    this.#world.note(`a ${isBad ? "bad" : "good"} secret`);
    await this.#world.put(ConfigSecret, secretId(CLUSTER, "ntp"), {
      spec: { value: hostOf(isBad, ++this.#serial) },
      labels: IN_CLUSTER,
    });
    await this.#world.put(ConfigPatch, "time", {
      spec: { data: document('TimeSyncConfig, ntp: {servers: ["$(secret:ntp)"]}') },
      labels: IN_CLUSTER,
      annotations: { [L.ANNOTATION_SECRETS]: "ntp" },
    });
  }

  /** Moves the cluster to new site settings. */
  async changeSite(isBad: boolean): Promise<void> {
    const revision = String(++this.#serial);
    this.#world.note(`${isBad ? "bad" : "good"} site settings`);
    const endpoints = [`http://${hostOf(isBad, this.#serial)}`];
    await this.#world.put(SiteRevision, revision, {
      spec: { mirrors: [{ registry: "ghcr.io", endpoints, skipFallback: true }] },
    });
    await this.#world.put(ClusterSite, CLUSTER, { spec: { revision } });
  }

  /** Changes the address at which machines join. A bad name does not resolve. */
  async moveServer(isBad: boolean): Promise<void> {
    const host = `server${++this.#serial}.${isBad ? "invalid" : "example"}`;
    this.#world.note(`the server moves to ${host}`);
    await this.#world.put(SiderolinkAPIConfig, "config", {
      spec: { machineApiAdvertisedUrl: `grpc://${host}:8090`, eventsPort: 8091, logsPort: 8092 },
    });
  }

  /** A release channel picks the next patch release, which reboots every machine. */
  async followChannel(): Promise<void> {
    const version = `1.14.${++this.#serial}`;
    this.#world.note(`the channel picks ${version}`);
    await this.#putCluster(version, {});
  }

  /** Takes back everything that is bad. */
  async revert(): Promise<void> {
    const world = this.#world;
    world.note("the user reverts");
    for (const { metadata: { id } } of world.list(ConfigPatch)) {
      if (id.startsWith("bad")) await removeResource(world.state, ConfigPatch, id);
    }
    const isDead = (value: unknown) => /113\.2\d\d|\.invalid/.test(JSON.stringify(value ?? ""));
    const revision = world.list(ClusterSite)[0]?.spec.revision;
    if (isDead(world.list(ConfigSecret)[0]?.spec.value)) await this.setSecret(false);
    if (isDead(world.list(SiteRevision).find(({ metadata }) => metadata.id === revision)?.spec)) {
      await this.changeSite(false);
    }
    if (isDead(world.list(SiderolinkAPIConfig)[0]?.spec)) await this.moveServer(false);
    // A restored state can be older than the machines, and the server does not downgrade them.
    const patchOf = (version = "") => Number(version.split(".")[2]);
    const wanted = patchOf(world.list(Cluster)[0]?.spec.talosVersion);
    if (world.nodes.machines.some(({ version }) => patchOf(version) > wanted)) {
      await this.followChannel();
    }
  }

  async #putCluster(talosVersion: string, annotations: Record<string, string>): Promise<void> {
    await this.#world.put(Cluster, CLUSTER, {
      spec: { talosVersion, kubernetesVersion: "1.34.1" },
      annotations: { ...annotations, [SETTINGS.endpoint.key]: "https://10.0.0.100:6443" },
    });
    for (const { id } of this.#world.nodes.machines) {
      await this.#world.put(SchematicConfiguration, id, { spec: { talosVersion } });
    }
  }

  /** The resources of the controllers that the simulation does not run. */
  async #createCluster(hasCanarySet: boolean): Promise<void> {
    const world = this.#world;
    const { machines, controlPlanes } = world.nodes;
    await this.moveServer(false);
    await world.put(DefaultJoinToken, "default", { spec: { tokenId: "token" } });
    await world.put(ClusterSecret, CLUSTER, { spec: { data: await clusterSecrets() } });
    await world.put(ClusterConfigVersion, CLUSTER, { spec: { version: "v1.14" } });
    await world.put(TalosConfig, CLUSTER, { spec: {} });
    await world.put(ClusterBootstrapStatus, CLUSTER, { spec: { bootstrapped: true } });
    const endpoints = controlPlanes.map(({ id }) => endpointOf(id));
    await world.put(LoadBalancerConfig, CLUSTER, {
      spec: { endpoints, siderolinkEndpoint: "https://[fdae::1]:10000" },
    });
    for (const [at, { id, isControlPlane }] of machines.entries()) {
      const set = isControlPlane ? "planes" : "workers";
      const ofSet = { ...IN_CLUSTER, [SETS[set]]: "" };
      const labels = { ...ofSet, [L.LABEL_MACHINE_SET]: set };
      await world.put(MachineSet, set, {
        spec: { updateStrategy: Number(!hasCanarySet) },
        labels: ofSet,
      });
      await world.put(MachineSetNode, id, { spec: {}, labels });
      await world.put(ClusterMachine, id, { spec: { kubernetesVersion: "1.34.1" }, labels });
      await world.put(ClusterMachineIdentity, id, {
        spec: { nodename: id, etcdMemberId: isControlPlane ? BigInt(at + 1) : 0n },
        labels,
      });
      await world.put(MachineInstallDiskStatus, id, { spec: { disk: "/dev/vda" } });
      await world.put(MachineConfigGenOption, id, {
        spec: { installImage: { talosVersion: "1.14.0", platform: "metal", schematicId: "s" } },
      });
    }
  }
}
