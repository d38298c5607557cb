// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates the Talos configuration of a cluster machine.
 *
 * A running machine keeps its configuration until a user changes an input (`kept_config.ts`). If the
 * target Talos version would reject the result, the last valid configuration is kept and the error
 * is stored with it.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Plan, wait, type Write } from "../../../lib/cosi/plan.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { talosMinor } from "../../../lib/lang/version.ts";
import { ConfigOriginSchema } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { awaitsEndpoint, hasPodAdmin } from "../../../resources/cluster/adoption.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { usesEmbeddedDiscovery } from "../../../resources/cluster/embedded_discovery.ts";
import { sourcesOf } from "../../../resources/cluster/image_sources.ts";
import { addressOf, type ClusterAddress } from "../../../resources/cluster/own_endpoint.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import type { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { selectSecrets } from "../../../resources/config/config_secret.ts";
import { currentAssignment } from "../../../resources/config/machine_assignment.ts";
import {
  ANNOTATION_HOSTNAME_PATTERN,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { withVersions } from "../../../talos/config/kubernetes_components.ts";
import { bundleOfMachine } from "../../shared/rotation_steps.ts";
import { withBootSettings } from "../../../talos/config/generate/without_server.ts";
import { type Contract, parseContract, since } from "../../../talos/config/contract.ts";
import { embeddedDiscoveryPatch } from "../../../talos/config/embedded_discovery.ts";
import { withoutInstallDisk } from "../../../talos/config/patch/forbidden.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { generateManagedBase } from "../../../talos/config/generate/managed.ts";
import { routeInText, type WorkerRoute } from "../../../talos/config/generate/worker_endpoint.ts";
import { endpointPatches } from "../../../talos/config/generate/endpoint_patch.ts";
import { applyConvertedPatches } from "../../../talos/config/convert/convert.ts";
import { defaultLayout, type Layout } from "../../../talos/config/generate/layout.ts";
import { withPodAdmin } from "../../../talos/config/pod_admin.ts";
import { factoryLoginOf } from "../install/factory_credentials.ts";
import { imageOfMachine, type InstallImageSource } from "../install/install_image.ts";
import { type SiteSettings, withSite } from "../../../talos/config/site.ts";
import { completeConfig } from "./complete_config.ts";
import {
  CONFIG_INPUTS,
  type ConfigFacts,
  hashAttempt,
  hashUserInputs,
  talosOfMachine,
} from "./config_inputs.ts";
import { findKeptConfig, nextOrigin, staysRefused, withKeptOrder } from "./kept_config.ts";
import { decideRoute } from "./worker_route.ts";
import { applyWithEncryption } from "./disk_encryption.ts";
import { findOffendingPatch } from "./offending_patch.ts";
import { patchedDiskSelector, WITHOUT_DISK_SELECTOR } from "../install/patched_disk_selector.ts";
import { isNewerThanSchema } from "../../../talos/config/schema/unknown_document.ts";
import { heldOriginOf, heldWaitOf, planDependents } from "./held_plan.ts";
import { bootArgumentsOf, checkCommandLine, withUpgradeArguments } from "./boot_arguments.ts";

export { CONFIG_INPUTS, type ConfigFacts };

/**
 * Generates the configuration, or waits for a missing input.
 *
 * @param isPreview Generates the last configuration of a change that takes two steps.
 */
export function planClusterMachineConfig(
  machine: Resource<typeof ClusterMachine>,
  facts: ConfigFacts,
  source: InstallImageSource,
  isPreview = false,
): Plan<typeof ClusterMachineConfig> {
  const { secrets, version, balancer, joinConfig, genOptions, installDisk, patches } = facts;
  if (source.render !== undefined) return planRendered(machine, facts, source.render);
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
  const address = addressOf(facts.cluster?.metadata.annotations, balancer.spec.siderolinkEndpoint);
  const route = findRoute(machine, facts, address, isPreview);
  if (route === "unknown") return wait(WAITING_FOR_ADDRESSES);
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
  const disk = installDisk.spec.disk;
  const login = factoryLoginOf(facts.factory, since(parseContract(version.spec.version), 12));
  const own = login.patches.map((patch) => JSON.stringify(patch));
  const values = new Map([...found, ...login.secrets, ...facts.site?.secrets ?? []]);
  const talos = readerVersionOf(talosOfMachine(facts), version.spec.version);
  const generateWith = (texts: readonly string[]): string =>
    generate(machine, { secrets, version, joinConfig }, [...own, ...texts], {
      address,
      route,
      clusterName: settingsOf(facts.cluster?.metadata).talosClusterName,
      layout: facts.settings.secretDocuments,
      hasPodAdmin: hasPodAdmin(facts.cluster?.metadata),
      image,
      talos,
      disk,
      site: facts.site?.settings,
      isEncrypted: facts.cluster?.spec.features?.diskEncryption === true,
      hasEmbeddedDiscovery: usesEmbeddedDiscovery(facts.cluster, version),
      isDiscoverable: facts.cluster?.spec.features?.disablePublicDiscoveryService !== true,
    });
  const platform = genOptions?.spec.installImage?.platform ?? "";
  // The patch releases of one minor version differ in their rules.
  const release = talosMinor(talosOfMachine(facts)) === talosMinor(talos)
    ? talosOfMachine(facts)
    : talos;
  const reader = { talos: release, platform, bootArgs: bootArgumentsOf(facts) };
  const complete = (texts: readonly string[], kept?: string) => {
    const upgraded = kept && withUpgradeArguments(kept, facts);
    const completed = completeConfig(generateWith(texts), values, reader, upgraded);
    if (kept === undefined) checkCommandLine(completed.text, facts);
    return completed;
  };
  return planWrite(machine, { ...facts, secrets, version, patches, route }, disk, complete);
}

/** Takes a text that another tool has rendered, byte for byte. */
function planRendered(
  { metadata: { id, labels }, spec: { components } }: Resource<typeof ClusterMachine>,
  facts: ConfigFacts,
  render: NonNullable<InstallImageSource["render"]>,
): Plan<typeof ClusterMachineConfig> {
  const { patches } = facts;
  if (patches === undefined) {
    return wait(ClusterReason.WaitingForDependency("the machine's config patches"));
  }
  const text = render(id, patches.spec.patchIds, components);
  const spec = {
    components,
    data: new TextEncoder().encode(text),
    hostname: configFacts(parseDocuments(text)).hostname,
    origin: { ...nextOrigin(facts, false), ...heldOriginOf(patches) },
  };
  return { kind: "write", labels, spec, ...heldWaitOf(patches) };
}

/** Patches may use fields of the upgraded Talos version; generated fields follow the contract. */
function readerVersionOf(upgradedTo: string, contract: string): string {
  const isNewer = talosMinor(upgradedTo) > talosMinor(contract) ||
    isNewerThanSchema(upgradedTo) && talosMinor(upgradedTo) === talosMinor(contract);
  return isNewer ? upgradedTo : contract;
}

const WAITING_FOR_ADDRESSES = ClusterReason.WaitingForDependency("the control planes' addresses");

/** Only a worker whose endpoint would be the server's load balancer has a route. */
function findRoute(
  { metadata: { labels } }: Resource<typeof ClusterMachine>,
  facts: ConfigFacts,
  { endpoint }: ClusterAddress,
  isPreview: boolean,
): WorkerRoute | "unknown" | undefined {
  const { version, balancer, controlPlanes: addresses } = facts;
  if (!version?.spec.bootsWithoutServer || LABEL_CONTROL_PLANE_ROLE in labels) return undefined;
  if (endpoint !== balancer?.spec.siderolinkEndpoint) return undefined;
  if (addresses === undefined) return "unknown";
  const route = decideRoute({ ...facts, addresses, inputsSha256: hashUserInputs(facts) });
  return isPreview ? { ...route, usesName: true } : route;
}

function planWrite(
  machine: Resource<typeof ClusterMachine>,
  facts: ConfigFacts & Pick<Sources, "secrets" | "version" | "patches"> & {
    readonly route: WorkerRoute | undefined;
  },
  disk: string,
  complete: (patches: readonly string[], kept?: string) => ReturnType<typeof completeConfig>,
): Write<typeof ClusterMachineConfig> {
  const { patches } = facts;
  const { labels } = machine.metadata;
  const attempt = hashAttempt(machine, facts);
  try {
    const kept = findKeptConfig(facts);
    const { text, isOutdated } = withKeptOrder(facts, complete(patches.spec.patches, kept));
    if (kept === undefined && staysRefused(facts, attempt)) {
      const error = facts.current?.spec.generationError.replace(NOW_VALID, "") + NOW_VALID;
      return { ...keepLastValid(facts.current, error, undefined, attempt), labels };
    }
    const spec = validSpec(machine, facts, text, disk);
    const origin = {
      ...nextOrigin(facts, isOutdated),
      isFirstStep: facts.route?.usesName === false && routeInText(text) !== undefined,
      ...heldOriginOf(patches),
    };
    return { kind: "write", labels, spec: { ...spec, origin }, ...heldWaitOf(patches) };
  } catch (error) {
    // An invalid config patch is a result to report, not a failure of this controller.
    if (codeOf(error) !== "invalidArgument") throw error;
    const patchId = findOffendingPatch(patches, error, complete);
    const plan = planDependents(patches, facts.current, patchId, complete) ??
      keepLastValid(facts.current, formatError(error), patchId, attempt);
    return { ...plan, labels };
  }
}

const NOW_VALID = "; this version of the server accepts the patches, and applies them after " +
  "the next edit of one of them";

function validSpec(
  machine: Resource<typeof ClusterMachine>,
  { secrets, version }: Pick<Sources, "secrets" | "version">,
  text: string,
  disk: string,
) {
  return {
    rotationStep: secrets.spec.rotationStep,
    components: machine.spec.components,
    hostname: configFacts(parseDocuments(text)).hostname,
    data: new TextEncoder().encode(text),
    withoutComments: true,
    grubUseUkiCmdline: since(parseContract(version.spec.version), 12),
    installDisk: disk,
  };
}

function keepLastValid(
  current: ConfigFacts["current"],
  error: string,
  patchId: string | undefined,
  refusedSha256: string,
): Write<typeof ClusterMachineConfig> {
  const { data = new Uint8Array(), installDisk = "", rotationStep = 0, components, hostname } =
    current?.spec ?? {};
  const origin = create(ConfigOriginSchema, current?.spec.origin);
  const generationError = patchId === undefined ? error : `${error} (config patch "${patchId}")`;
  return {
    kind: "write",
    spec: {
      data,
      installDisk,
      rotationStep,
      components,
      hostname,
      generationError,
      origin: { ...origin, refusedSha256 },
    },
    ...(patchId === undefined ? { waiting: ConfigReason.InvalidConfig(generationError) } : {
      waiting: ConfigReason.InvalidConfigPatch(generationError),
      blockers: [refOf(ConfigPatch, patchId)],
    }),
  };
}

type Sources = {
  readonly [Name in "secrets" | "version" | "joinConfig" | "patches"]: NonNullable<
    ConfigFacts[Name]
  >;
};

const LOAD_BRIDGE = "machine: {kernel: {modules: [{name: bridge}]}}";

/**
 * The API servers of contracts before 1.14 refuse the anonymous requests of KubePrism's readiness
 * check. A worker that got the new contract before them would find no healthy one.
 */
function kubePrismPatches(contract: Contract, initial: Contract): string[] {
  return since(contract, 15) && !since(initial, 14)
    ? ["{apiVersion: v1alpha1, kind: KubePrismConfig, readinessCheck: false}"]
    : [];
}

function generate(
  machine: Resource<typeof ClusterMachine>,
  { secrets, version, joinConfig }: Omit<Sources, "patches">,
  patches: readonly string[],
  install: {
    readonly address: ClusterAddress;
    readonly route: WorkerRoute | undefined;
    readonly clusterName: string | undefined;
    readonly layout: Layout | undefined;
    readonly hasPodAdmin: boolean;
    readonly image: string;
    readonly talos: string;
    readonly disk: string;
    readonly site: SiteSettings | undefined;
    readonly isEncrypted: boolean;
    readonly isDiscoverable: boolean;
    readonly hasEmbeddedDiscovery: boolean;
  },
): string {
  const { labels } = machine.metadata;
  const contract = parseContract(version.spec.version);
  const { initialVersion } = version.spec;
  const initial = initialVersion ? parseContract(initialVersion) : contract;
  // Raising the contract moves no secret: the generated encryption has no provider `identity`.
  const layout = install.layout ?? defaultLayout(initial);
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
  const bridge = sourcesOf(version)?.loadsBridge ? [LOAD_BRIDGE] : [];
  const prism = kubePrismPatches(contract, initial);
  const all = [...join, ...discovery, ...bridge, ...prism, ...moved, ...content, ...own];
  const applied = apply(base, all, {
    isRaised: initialVersion !== "",
    minor: talosMinor(install.talos),
  });
  const merged = install.hasPodAdmin ? withPodAdmin(applied) : applied;
  const sited = install.site ? withSite(merged, install.site, contract) : merged;
  const patched = version.spec.bootsWithoutServer
    ? withBootSettings(sited, contract, install.route)
    : sited;
  checkHostname(patched);
  const { components } = machine.spec;
  return components === undefined ? patched : withVersions(patched, components);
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
