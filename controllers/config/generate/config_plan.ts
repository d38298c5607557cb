// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates the Talos configuration of a cluster machine.
 *
 * The configuration is always generated from its sources, never from the previous result. If the
 * target Talos version would reject the result, the last valid configuration is kept and the error
 * is stored with it.
 *
 * @module
 */

import { derived, type FactsOf, one, parent, siblings } from "../../../cosi/inputs.ts";
import { CodedError, codeOf, formatError } from "../../../base/errors.ts";
import { type Plan, wait, type Write } from "../../../cosi/plan.ts";
import { refOf, type Resource } from "../../../cosi/resource.ts";
import { talosMinor } from "../../../lang/version.ts";
import { awaitsEndpoint, hasPodAdmin } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_config_version.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_secret.ts";
import { usesEmbeddedDiscovery } from "../../../resources/cluster/embedded_discovery.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/load_balancer_config.ts";
import { addressOf, type ClusterAddress } from "../../../resources/cluster/own_endpoint.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfig } from "../../../resources/config/cluster_machine_config.ts";
import { ClusterMachineConfigPatch } from "../../../resources/config/cluster_machine_config_patch.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigRollback, effectivePatches } from "../../../resources/config/config_rollback.ts";
import { ConfigSecret, selectSecrets } from "../../../resources/config/config_secret.ts";
import {
  currentAssignment,
  MachineAssignment,
} from "../../../resources/config/machine_assignment.ts";
import { MachineConfigGenOption } from "../../../resources/config/machine_config_gen_option.ts";
import {
  ANNOTATION_HOSTNAME_PATTERN,
  ANNOTATION_TALOS_VERSION,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/machine_join_config.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/machine_install_disk_status.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { TalosConfig } from "../../../resources/talos/talos_config.ts";
import { withVersions } from "../../../talos/config/kubernetes_components.ts";
import { bundleOfMachine } from "../../rotation/steps.ts";
import { parseContract, since } from "../../../talos/config/contract.ts";
import { embeddedDiscoveryPatch } from "../../../talos/config/embedded_discovery.ts";
import { withoutInstallDisk } from "../../../talos/config/patch/forbidden.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { generateManagedBase } from "../../../talos/config/generate/managed.ts";
import { endpointPatches } from "../../../talos/config/generate/endpoint_patch.ts";
import { applyConvertedPatches } from "../../../talos/config/convert/convert.ts";
import { defaultLayout, type Layout } from "../../../talos/config/generate/layout.ts";
import { withPodAdmin } from "../../../talos/config/pod_admin.ts";
import type { SecretValue } from "../../../talos/config/secret_values.ts";
import { factoryLoginOf, pinnedCredentials } from "../install/factory_credentials.ts";
import { imageOfMachine, type InstallImageSource } from "../install/install_image.ts";
import { type SiteSettings, withSite } from "../../../talos/config/site.ts";
import { MACHINE_SETTINGS } from "../../upgrade/machine_settings.ts";
import { CLUSTER_SITE } from "../site_inputs.ts";
import { completeConfig } from "./complete_config.ts";
import { applyWithEncryption } from "./disk_encryption.ts";
import { findOffendingPatch } from "./offending_patch.ts";
import { patchedDiskSelector, WITHOUT_DISK_SELECTOR } from "../install/patched_disk_selector.ts";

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
  joinConfig: one(MachineJoinConfig),
  genOptions: one(MachineConfigGenOption),
  installDisk: one(MachineInstallDiskStatus),
  patches: derived(
    { desired: one(ClusterMachineConfigPatch), rollback: one(ConfigRollback) },
    ({ desired, rollback }) => desired && effectivePatches(desired, rollback?.spec),
  ),
  assignment: one(MachineAssignment),
  configSecrets: siblings(ConfigSecret, LABEL_CLUSTER),
  site: CLUSTER_SITE,
  settings: MACHINE_SETTINGS,
  current: one(ClusterMachineConfig),
};

/** The inputs of a configuration, in addition to the ClusterMachine. */
export type ConfigFacts = FactsOf<typeof CONFIG_INPUTS>;

/** Generates the configuration, or waits for a missing input. */
export function planClusterMachineConfig(
  machine: Resource<typeof ClusterMachine>,
  facts: ConfigFacts,
  source: InstallImageSource,
): Plan<typeof ClusterMachineConfig> {
  const { secrets, version, balancer, joinConfig, genOptions, installDisk, patches } = facts;
  if (version === undefined) {
    return wait(ClusterReason.WaitingForDependency("the cluster's Talos version contract"));
  }
  if (secrets === undefined) {
    return wait(ClusterReason.WaitingForDependency("the cluster's secrets"));
  }
  // A configured machine accepts no calls without these credentials.
  if (facts.credentials === undefined) {
    return wait(ClusterReason.WaitingForDependency("the cluster's Talos credentials"));
  }
  if (balancer === undefined) {
    return wait(ClusterReason.WaitingForDependency("the cluster's load balancer port"));
  }
  if (awaitsEndpoint(facts.cluster?.metadata)) {
    return wait(ClusterReason.WaitingForDependency("the endpoint of the running cluster"));
  }
  if (joinConfig === undefined) {
    return wait(ClusterReason.WaitingForDependency("the machine's join configuration"));
  }
  if (patches === undefined) {
    return wait(ClusterReason.WaitingForDependency("the machine's config patches"));
  }
  if (patches.spec.missingVariables.length > 0) {
    const { reason, reasonCode = "" } = currentAssignment(machine.metadata, facts.assignment) ?? {};
    return wait(
      reason
        ? storedReason(reasonCode, reason)
        : ClusterReason.WaitingForDependency("the machine's host name and addresses"),
    );
  }
  const image = imageOfMachine(genOptions, version, source, facts.settings);
  if (image === undefined) {
    return wait(ClusterReason.WaitingForDependency("the machine's platform and schematic"));
  }
  if (
    installDisk === undefined || installDisk.spec.disk === "" && installDisk.spec.disks.length === 0
  ) return wait(MachineReason.WaitingForMachineData("disks"));
  if (installDisk.spec.disk === "") {
    return wait(ConfigReason.NoInstallDisk(installDisk.spec.message));
  }
  const { found, missing } = selectSecrets(patches.metadata, facts.configSecrets);
  if (missing !== undefined) return wait(ConfigReason.SecretNotFound(missing));
  const { labels } = machine.metadata;
  const disk = installDisk.spec.disk;
  const login = factoryLoginOf(facts.factory, since(parseContract(version.spec.version), 12));
  const own = login.patches.map((patch) => JSON.stringify(patch));
  const values = new Map([...found, ...login.secrets, ...facts.site?.secrets ?? []]);
  const generateWith = (texts: readonly string[]): string =>
    generate(machine, { secrets, version, joinConfig }, [...own, ...texts], values, {
      address: addressOf(facts.cluster?.metadata.annotations, balancer.spec.siderolinkEndpoint),
      clusterName: settingsOf(facts.cluster?.metadata).talosClusterName,
      layout: facts.settings.secretDocuments,
      hasPodAdmin: hasPodAdmin(facts.cluster?.metadata),
      image,
      disk,
      site: facts.site?.settings,
      isEncrypted: facts.cluster?.spec.features?.diskEncryption === true,
      upgradedTo: talosOfMachine(genOptions),
      hasEmbeddedDiscovery: usesEmbeddedDiscovery(facts.cluster, version),
      isDiscoverable: facts.cluster?.spec.features?.disablePublicDiscoveryService !== true,
    });
  try {
    return validConfig(machine, { secrets, version }, generateWith(patches.spec.patches), disk);
  } catch (error) {
    // An invalid config patch is a result to report, not a failure of this controller.
    if (codeOf(error) !== "invalidArgument") throw error;
    const patchId = findOffendingPatch(patches, error, generateWith);
    return { ...keepLastValid(facts.current, formatError(error), patchId), labels };
  }
}

function validConfig(
  machine: Resource<typeof ClusterMachine>,
  { secrets, version }: Pick<Sources, "secrets" | "version">,
  text: string,
  disk: string,
): Write<typeof ClusterMachineConfig> {
  return {
    kind: "write",
    labels: machine.metadata.labels,
    spec: {
      rotationStep: secrets.spec.rotationStep,
      components: machine.spec.components,
      hostname: configFacts(parseDocuments(text)).hostname,
      data: new TextEncoder().encode(text),
      withoutComments: true,
      grubUseUkiCmdline: since(parseContract(version.spec.version), 12),
      installDisk: disk,
    },
  };
}

/** The Talos version that the machine runs or gets, which may be newer than the contract. */
function talosOfMachine(genOptions: ConfigFacts["genOptions"]): string {
  return genOptions?.metadata.annotations[ANNOTATION_TALOS_VERSION] ??
    genOptions?.spec.installImage?.talosVersion ?? "";
}

function keepLastValid(
  current: ConfigFacts["current"],
  error: string,
  patchId: string | undefined,
): Write<typeof ClusterMachineConfig> {
  const { data = new Uint8Array(), installDisk = "", rotationStep = 0, components, hostname } =
    current?.spec ?? {};
  const generationError = patchId === undefined ? error : `${error} (config patch "${patchId}")`;
  return {
    kind: "write",
    spec: { data, installDisk, rotationStep, components, hostname, generationError },
    ...(patchId === undefined ? { waiting: ConfigReason.InvalidConfig(generationError) } : {
      waiting: ConfigReason.InvalidConfigPatch(generationError),
      blockers: [refOf(ConfigPatch, patchId)],
    }),
  };
}

type Sources = {
  readonly [Name in "secrets" | "version" | "joinConfig"]: NonNullable<
    ConfigFacts[Name]
  >;
};

function generate(
  machine: Resource<typeof ClusterMachine>,
  { secrets, version, joinConfig }: Sources,
  patches: readonly string[],
  values: ReadonlyMap<string, SecretValue>,
  install: {
    readonly address: ClusterAddress;
    readonly clusterName: string | undefined;
    readonly layout: Layout | undefined;
    readonly hasPodAdmin: boolean;
    readonly image: string;
    readonly disk: string;
    readonly site: SiteSettings | undefined;
    readonly isEncrypted: boolean;
    readonly upgradedTo: string;
    readonly isDiscoverable: boolean;
    readonly hasEmbeddedDiscovery: boolean;
  },
): string {
  const { labels } = machine.metadata;
  const contract = parseContract(version.spec.version);
  const { initialVersion } = version.spec;
  // Raising the contract moves no secret: Talos's document for etcd encryption has no AES-CBC key.
  const layout = install.layout ??
    defaultLayout(initialVersion ? parseContract(initialVersion) : contract);
  const base = generateManagedBase({
    bundle: bundleOfMachine(secrets, LABEL_CONTROL_PLANE_ROLE in labels),
    clusterName: install.clusterName || (labels[LABEL_CLUSTER] ?? ""),
    endpoint: install.address.endpoint,
    kubernetesVersion: machine.spec.kubernetesVersion,
    contract,
    machineType: LABEL_CONTROL_PLANE_ROLE in labels ? "controlplane" : "worker",
  }, {
    installDisk: install.disk,
    installImage: install.image,
    clusterDiscovery: install.isDiscoverable,
    kubernetesRegistry: sourcesOf(version)?.kubernetesRegistry ?? "",
    discoveryEndpoint: sourcesOf(version)?.discoveryEndpoint ?? "",
  }, layout);
  const join = since(contract, 5) ? [joinConfig.spec.config?.config ?? ""] : [];
  const discovery = install.hasEmbeddedDiscovery ? [embeddedDiscoveryPatch(contract)] : [];
  // The base configuration already contains the validated install disk.
  const content = patches.map(withoutInstallDisk).filter((patch) => patch !== "");
  const own = patchedDiskSelector(content) === undefined ? [] : [WITHOUT_DISK_SELECTOR];
  const moved = LABEL_CONTROL_PLANE_ROLE in labels
    ? endpointPatches(install.address, contract, layout)
    : [];
  const apply = install.isEncrypted ? applyWithEncryption : applyConvertedPatches;
  const all = [...join, ...discovery, ...moved, ...content, ...own];
  const applied = apply(base, all, initialVersion !== "");
  const merged = install.hasPodAdmin ? withPodAdmin(applied) : applied;
  const patched = install.site ? withSite(merged, install.site, contract) : merged;
  checkHostname(patched);
  const { components } = machine.spec;
  const text = components === undefined ? patched : withVersions(patched, components);
  // Patches may use fields of the upgraded Talos version; generated fields follow the contract.
  const isNewer = talosMinor(install.upgradedTo) > talosMinor(version.spec.version);
  return completeConfig(text, values, isNewer ? install.upgradedTo : version.spec.version);
}

/** A patch may be written before its pattern, and Talos accepts the reference itself as a name. */
function checkHostname(config: string): void {
  if (!config.includes("$(machine:")) return;
  const { hostname } = configFacts(parseDocuments(config));
  if (!hostname?.includes("$(machine:")) return;
  throw new CodedError(
    "invalidArgument",
    `Cannot generate configuration: the host name ${JSON.stringify(hostname)} has a variable ` +
      `without a value; annotate the machine set with ${ANNOTATION_HOSTNAME_PATTERN}`,
  );
}
