// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The writers that change a cluster's configuration, each with the resources that it stores. They
 * write past the preview, so that only the controllers can stop a bad change.
 *
 * @module
 */

import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigRollback, heldPatches } from "../../../resources/config/config_rollback.ts";
import { ConfigSecret, secretId } from "../../../resources/config/config_secret.ts";
import * as L from "../../../resources/labels.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { ClusterSite, SiteRevision } from "../../../resources/site/site.ts";
import type { Content } from "../../../lib/cosi/typed.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { FATAL_PARAMETER } from "../world/config_effects.ts";
import { parseConfig } from "../world/configs.ts";
import { CLUSTER, setOf, type World } from "../world/world.ts";
import { addMember, createResources, LAYOUT, type Layout, plugIn } from "../world/cluster.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";
import { IN_CLUSTER } from "../world/user.ts";

const SETS = [setOf(true), setOf(false)];
const FIRST: Layout = { ...LAYOUT, workers: 2, talos: "1.14.0" };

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
  readonly #site: RolloutSite;
  readonly #world: World;
  #serial = 0;
  /** Whether a mistake outside the patches has been made, with which a good patch may be rolled back. */
  #hasOtherCause = false;

  constructor(site: RolloutSite) {
    this.#site = site;
    this.#world = site.world;
  }

  /** Adopts a running cluster. Its machines have settings of their own, which they lose. */
  async adopt(
    own: readonly PatchName[],
    hasCanarySet: boolean,
    risks: Content<typeof RiskPolicy>["spec"],
  ): Promise<void> {
    const [site, world] = [this.#site, this.#world];
    while (world.machines.length < FIRST.controlPlanes + FIRST.workers) plugIn(world, FIRST.talos);
    await createResources(site, FIRST);
    await site.user.edit(RiskPolicy, RISK_POLICY_ID, risks);
    await site.user.setStrategy(hasCanarySet ? "none" : "rolling");
    await this.#putCluster(FIRST.talos, {
      [L.ANNOTATION_CLUSTER_LOCKED]: "",
      [L.ANNOTATION_IMPORT_IN_PROGRESS]: "",
    });
    const countConfigs = (): number =>
      site.list(ClusterMachineConfig).filter(({ spec }) => spec.data.length > 0).length;
    await site.until(
      "the configurations are generated",
      () => countConfigs() === world.machines.length,
      MINUTE_MS,
    );
    for (const machine of world.machines) {
      const generated = new TextDecoder().decode(
        world.get(ClusterMachineConfig, machine.id).spec.data,
      );
      const text = generated + own.map((name) => PATCHES[name](false, 0)).join("");
      machine.config = parseConfig(new TextEncoder().encode(text));
      machine.start();
      if (machine.isControlPlane) addMember(world, machine);
    }
    await site.user.put(ClusterBootstrapStatus, CLUSTER, { spec: { bootstrapped: true } });
    await site.pass(2 * MINUTE_MS);
    world.note(`the cluster is adopted, without its own ${own.join(" and ") || "settings"}`);
    await this.#putCluster(FIRST.talos, { [L.ANNOTATION_ACCEPT_IMPORT_CHANGES]: "" });
  }

  /** @param scope A machine set, a machine, or empty for the cluster. */
  async patch(name: PatchName, isBad: boolean, scope = ""): Promise<void> {
    const own = name === "audit" ? setOf(true) : scope;
    this.#world.note(`a ${isBad ? "bad" : "good"} ${name} patch for ${own || "the cluster"}`);
    const label = SETS.includes(own) ? L.LABEL_MACHINE_SET : L.LABEL_CLUSTER_MACHINE;
    await this.#site.user.put(ConfigPatch, `${isBad ? "bad" : "good"}-${name}`, {
      spec: { data: PATCHES[name](isBad, ++this.#serial) },
      labels: { ...IN_CLUSTER, ...own !== "" && { [label]: own } },
    });
    await this.#site.user.delete(ConfigPatch, `${isBad ? "good" : "bad"}-${name}`);
  }

  /** A change set from git: it writes several patches and prunes the others. */
  async sync(patches: readonly (readonly [PatchName, boolean])[]): Promise<void> {
    this.#world.note("git prunes all patches");
    for (const { metadata: { id } } of this.#site.list(ConfigPatch)) {
      await this.#site.user.delete(ConfigPatch, id);
    }
    for (const [name, isBad] of patches) await this.patch(name, isBad);
  }

  /** Sets the secret with the address of the time server. */
  async setSecret(isBad: boolean): Promise<void> {
    this.#world.note(`a ${isBad ? "bad" : "good"} secret`);
    this.#hasOtherCause ||= isBad;
    await this.#site.user.put(ConfigSecret, secretId(CLUSTER, "ntp"), {
      spec: { value: hostOf(isBad, ++this.#serial) },
      labels: IN_CLUSTER,
    });
    await this.#site.user.put(ConfigPatch, "time", {
      spec: { data: document('TimeSyncConfig, ntp: {servers: ["$(secret:ntp)"]}') },
      labels: IN_CLUSTER,
      annotations: { [L.ANNOTATION_SECRETS]: "ntp" },
    });
  }

  /** Moves the cluster to new site settings. */
  async changeSite(isBad: boolean): Promise<void> {
    const revision = String(++this.#serial);
    this.#world.note(`${isBad ? "bad" : "good"} site settings`);
    this.#hasOtherCause ||= isBad;
    const endpoints = [`http://${hostOf(isBad, this.#serial)}`];
    await this.#site.user.put(SiteRevision, revision, {
      spec: { mirrors: [{ registry: "ghcr.io", endpoints, skipFallback: true }] },
    });
    await this.#site.user.put(ClusterSite, CLUSTER, { spec: { revision } });
  }

  /** Changes the address at which machines join. A bad name does not resolve. */
  async moveServer(isBad: boolean): Promise<void> {
    const host = `server${++this.#serial}.${isBad ? "invalid" : "example"}`;
    this.#world.note(`the server moves to ${host}`);
    this.#hasOtherCause ||= isBad;
    await this.#site.user.put(SiderolinkAPIConfig, "config", {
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
    for (const { metadata: { id } } of this.#site.list(ConfigPatch)) {
      if (id.startsWith("bad")) await this.#site.user.delete(ConfigPatch, id);
    }
    const isDead = (value: unknown) => /113\.2\d\d|\.invalid/.test(JSON.stringify(value ?? ""));
    const revision = this.#site.list(ClusterSite)[0]?.spec.revision;
    if (isDead(this.#site.list(ConfigSecret)[0]?.spec.value)) await this.setSecret(false);
    if (
      isDead(this.#site.list(SiteRevision).find(({ metadata }) => metadata.id === revision)?.spec)
    ) {
      await this.changeSite(false);
    }
    if (isDead(this.#site.list(SiderolinkAPIConfig)[0]?.spec)) await this.moveServer(false);
    const held = this.#site.list(ConfigRollback).flatMap(({ spec }) => heldPatches(spec));
    if (this.#hasOtherCause && held.length > 0 && !held.some((id) => id.startsWith("bad"))) {
      await this.#site.user.rollout({ verb: "resume", target: `${CLUSTER}/config` });
    }
    // A restored state can be older than the machines, and the server does not downgrade them.
    const patchOf = (version = "") => Number(version.split(".")[2]);
    const wanted = patchOf(this.#site.list(Cluster)[0]?.spec.talosVersion);
    if (world.machines.some(({ version }) => patchOf(version) > wanted)) {
      await this.followChannel();
    }
  }

  async #putCluster(talosVersion: string, annotations: Record<string, string>): Promise<void> {
    await this.#site.user.put(Cluster, CLUSTER, {
      spec: { talosVersion, kubernetesVersion: FIRST.kubernetes },
      annotations: { ...annotations, [SETTINGS.endpoint.key]: "https://10.0.0.100:6443" },
    });
  }
}
