// SPDX-License-Identifier: AGPL-3.0-or-later

/** The inputs of the generator, and those among them that only a user changes. @module */

import { createHash } from "node:crypto";
import { type FactsOf, narrowed, one, parent, siblings } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { hasPodAdmin } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { usesEmbeddedDiscovery } from "../../../resources/cluster/embedded_discovery.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { addressOf } from "../../../resources/cluster/own_endpoint.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ConfigSecret, selectSecrets } from "../../../resources/config/config_secret.ts";
import { MachineAssignment } from "../../../resources/config/machine_assignment.ts";
import { ANNOTATION_TALOS_VERSION, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { pinnedCredentials } from "../install/factory_credentials.ts";
import { CLUSTER_SITE } from "../site_inputs.ts";
import { APPLIED_CONFIG, CONTROL_PLANE_ADDRESSES } from "./worker_route.ts";
import { EFFECTIVE_PATCHES } from "./held_patches.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { BOOT_JOIN_CA } from "../image/boot_join_ca.ts";

const VERSION = parent(ClusterConfigVersion, LABEL_CLUSTER);

/** The sources of a configuration. */
export const CONFIG_INPUTS = {
  cluster: parent(Cluster, LABEL_CLUSTER),
  secrets: parent(ClusterSecret, LABEL_CLUSTER),
  version: VERSION,
  factory: pinnedCredentials(VERSION),
  /** The client certificate for calls to the configured machine. */
  credentials: parent(TalosConfig, LABEL_CLUSTER),
  balancer: parent(LoadBalancerConfig, LABEL_CLUSTER),
  controlPlanes: CONTROL_PLANE_ADDRESSES,
  joinConfig: one(MachineJoinConfig),
  genOptions: one(MachineConfigGenOption),
  installDisk: narrowed(
    MachineInstallDiskStatus,
    (spec) => spec?.disk || spec && [spec.message, spec.disks.length > 0],
  ),
  patches: EFFECTIVE_PATCHES,
  assignment: one(MachineAssignment),
  configSecrets: siblings(ConfigSecret, LABEL_CLUSTER),
  site: CLUSTER_SITE,
  settings: MACHINE_SETTINGS,
  current: one(ClusterMachineConfig),
  status: APPLIED_CONFIG,
  boot: BOOT_JOIN_CA,
  upgrade: narrowed(MachineUpgrade, (spec) => spec?.awaitsJoinCa === true),
};

/** The inputs of a configuration, in addition to the ClusterMachine. */
export type ConfigFacts = FactsOf<typeof CONFIG_INPUTS>;

/** The Talos version that the machine runs or gets, which may be newer than the contract. */
export function talosOfMachine({ genOptions }: Pick<ConfigFacts, "genOptions">): string {
  return genOptions?.metadata.annotations[ANNOTATION_TALOS_VERSION] ??
    genOptions?.spec.installImage?.talosVersion ?? "";
}

/**
 * Hashes the inputs that only a user changes. The hash is stored, so no release may rename a key or
 * change the form of a value. A new key is empty for the clusters that exist. Every other input has
 * its place in `talos/config/generate/server_settings.ts`.
 */
export function hashUserInputs(facts: ConfigFacts): string {
  const { cluster, version, patches, site } = facts;
  const features = cluster?.spec.features;
  const layout = facts.settings.secretDocuments;
  const secrets = patches ? selectSecrets(patches.metadata, facts.configSecrets).found : [];
  return hashOf({
    patches: patches?.spec.patches,
    secrets: Object.fromEntries([...secrets, ...site?.secrets ?? []]),
    contract: version?.spec.version,
    initialContract: version?.spec.initialVersion,
    bootsWithoutServer: version?.spec.bootsWithoutServer,
    kubernetesRegistry: sourcesOf(version)?.kubernetesRegistry,
    discoveryEndpoint: sourcesOf(version)?.discoveryEndpoint,
    loadsBridge: sourcesOf(version)?.loadsBridge,
    factory: facts.factory,
    site: site?.settings,
    address: addressOf(cluster?.metadata.annotations, ""),
    clusterName: settingsOf(cluster?.metadata).talosClusterName,
    layout: layout?.length === 0 ? "none" : layout,
    hasPodAdmin: hasPodAdmin(cluster?.metadata),
    isEncrypted: features?.diskEncryption,
    hasEmbeddedDiscovery: version && usesEmbeddedDiscovery(cluster, version),
    isHidden: features?.disablePublicDiscoveryService,
  });
}

/** Hashes the inputs with which a user can correct a generation error. */
export function hashAttempt(machine: Resource<typeof ClusterMachine>, facts: ConfigFacts): string {
  const { kubernetesVersion } = machine.spec;
  return hashOf({ inputs: hashUserInputs(facts), talos: talosOfMachine(facts), kubernetesVersion });
}

function hashOf(value: unknown): string {
  return createHash("sha256").update(JSON.stringify(canonical(value) ?? null)).digest("hex");
}

/** Sorts keys, and omits empty values and the bookkeeping of protobuf messages. */
function canonical(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value || undefined;
  const entries = Object.entries(value)
    .map(([key, inner]) => [key, canonical(inner)] as const)
    .filter(([key, inner]) => inner !== undefined && !key.startsWith("$"))
    .sort(([left], [right]) => left < right ? -1 : 1);
  return entries.length === 0 ? undefined : entries;
}
