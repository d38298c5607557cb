// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The fields of the Kubernetes configuration files that a machine configuration embeds. Talos accepts
 * any mapping for them, and decodes it strictly only when it writes the file.
 *
 * @module
 */

import { findNearest } from "../../../lib/base/nearest.ts";
import { isHidden } from "./fields.ts";

/** A problem of one value. */
export interface Mismatch {
  readonly path: string;
  readonly problem: string;
  /** A later Kubernetes version may have the field. */
  readonly mayBeNewer?: boolean;
}

/** Checks a value that is not null. */
export type Shape = (value: unknown, path: string) => Mismatch[];

const any: Shape = () => [];

function scalar(expected: string, test: (value: unknown) => boolean): Shape {
  return (value, path) => {
    if (test(value) || isHidden(value)) return [];
    const shown = typeof value === "string" ? JSON.stringify(value.slice(0, 80)) : String(value);
    const got = typeof value === "object" ? "" : `, but is ${shown}`;
    return [{ path, problem: `must be ${expected}${got}` }];
  };
}

function matching(expected: string, pattern: RegExp): Shape {
  return scalar(expected, (value) => typeof value === "string" && pattern.test(value));
}

function oneOf(...names: string[]): Shape {
  const expected = `one of ${names.filter(Boolean).join(", ")}`;
  return scalar(expected, (value) => names.some((name) => name === value));
}

const text = scalar("a string", (value) => typeof value === "string");
const flag = scalar("true or false", (value) => typeof value === "boolean");
const integer = scalar(
  "a whole number",
  (value) => typeof value === "bigint" || Number.isInteger(value),
);
const duration = matching(
  'a duration such as "90s" or "24h"',
  /^[-+]?(?:0|(?:(?:\d+(?:\.\d*)?|\.\d+)(?:ns|us|\u00b5s|\u03bcs|ms|s|m|h))+)$/,
);

/** Checks a value unless it is absent or null. */
export function check(shape: Shape, value: unknown, path: string): Mismatch[] {
  return value === undefined || value === null ? [] : shape(value, path);
}

function listOf(item: Shape): Shape {
  return (value, path) =>
    Array.isArray(value)
      ? value.flatMap((each, at) => check(item, each, `${path}[${at}]`))
      : [{ path, problem: "must be a list" }];
}

function mapping(checkEntry: (name: string, value: unknown, path: string) => Mismatch[]): Shape {
  return (value, path) =>
    typeof value === "object" && !Array.isArray(value)
      ? Object.entries(value ?? {}).flatMap(([name, each]) =>
        checkEntry(name, each, `${path}.${name}`)
      )
      : [{ path, problem: "must be a mapping" }];
}

function mapOf(item: Shape): Shape {
  return mapping((_name, value, path) => check(item, value, path));
}

/** Each key of `fields` lists the names of one shape, separated by spaces. */
function struct(fields: Readonly<Record<string, Shape>>, mayBeNewer = false): Shape {
  const shapes = new Map(
    Object.entries(fields).flatMap(([names, shape]) =>
      names.trim().split(/\s+/).map((name) => [name, shape])
    ),
  );
  return mapping((name, value, path) => {
    const shape = shapes.get(name);
    if (shape !== undefined) return check(shape, value, path);
    const nearest = findNearest(name, shapes.keys());
    const problem = `is not a known field${nearest ? ` (did you mean ${nearest}?)` : ""}`;
    return [{ path, problem, mayBeNewer }];
  });
}

const STAGES = listOf(oneOf("RequestReceived", "ResponseStarted", "ResponseComplete", "Panic"));

/** `audit.k8s.io/v1` Policy. */
export const AUDIT_POLICY = struct({
  "apiVersion kind": text,
  metadata: any,
  omitStages: STAGES,
  omitManagedFields: flag,
  rules: listOf(struct({
    level: oneOf("None", "Metadata", "Request", "RequestResponse"),
    "users userGroups verbs namespaces nonResourceURLs": listOf(text),
    resources: listOf(struct({ group: text, "resources resourceNames": listOf(text) })),
    omitStages: STAGES,
    omitManagedFields: flag,
  })),
});

/** Patches append to lists, so repeating the default `kube-system` is a common mistake. */
const distinctTexts: Shape = (value, path) => {
  const repeated = Array.isArray(value) && value.find((each, at) => value.indexOf(each) !== at);
  return typeof repeated === "string"
    ? [{ path, problem: `lists "${repeated}" twice (a patch appends to the generated list)` }]
    : listOf(text)(value, path);
};

/** The configuration of the PodSecurity admission plugin. */
export const POD_SECURITY = struct({
  "apiVersion kind": text,
  defaults: struct({
    "enforce audit warn": oneOf("privileged", "baseline", "restricted", ""),
    "enforce-version audit-version warn-version": matching(
      '"latest" or a version such as "v1.34"',
      /^(?:latest|v1\.\d+|)$/,
    ),
  }),
  exemptions: struct({ "usernames namespaces runtimeClasses": distinctTexts }),
});

const quantity = scalar(
  'a quantity such as "500m" or "2Gi"',
  (value) =>
    /^(?:[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:[KMGTPE]i|[numkMGTPE]|[eE][-+]?\d+)?)?$/.test(
      String(value),
    ),
);

/** The resources of a control plane component. */
export const RESOURCES = mapOf(mapOf(quantity));

/** The top level of `kubelet.config.k8s.io/v1beta1` KubeletConfiguration, as of Kubernetes 1.38. */
export const KUBELET = struct({
  [
    `enableServer rotateCertificates serverTLSBootstrap enableDebuggingHandlers
    enableContentionProfiling cgroupsPerQOS singleProcessOOMKill runOnce cpuCFSQuota
    serializeImagePulls mergeDefaultEvictionSettings enableControllerAttachDetach
    protectKernelDefaults makeIPTablesUtilChains failSwapOn kernelMemcgNotification
    enableSystemLogHandler enableSystemLogQuery enableProfilingHandler enableDebugFlagsHandler
    seccompDefault registerNode localStorageCapacityIsolation failCgroupV1`
  ]: flag,
  [
    `apiVersion kind staticPodPath podLogsDir staticPodURL address tlsCertFile tlsPrivateKeyFile
    tlsMinVersion healthzBindAddress clusterDomain kubeletCgroups systemCgroups cgroupRoot
    cgroupDriver cpuManagerPolicy memoryManagerPolicy topologyManagerPolicy topologyManagerScope
    hairpinMode podCIDR resolvConf contentType containerLogMaxSize reservedSystemCPUs
    showHiddenMetricsForVersion systemReservedCgroup kubeReservedCgroup volumePluginDir providerID
    containerRuntimeEndpoint imageServiceEndpoint imagePullCredentialsVerificationPolicy
    configMapAndSecretChangeDetectionStrategy memoryReservationPolicy
    clientCertificateKeyAlgorithm serverCertificateKeyAlgorithm`
  ]: text,
  [
    `syncFrequency fileCheckFrequency httpCheckFrequency streamingConnectionIdleTimeout
    nodeStatusUpdateFrequency nodeStatusReportFrequency imageMinimumGCAge imageMaximumGCAge
    volumeStatsAggPeriod cpuManagerReconcilePeriod runtimeRequestTimeout cpuCFSQuotaPeriod
    evictionPressureTransitionPeriod containerLogMonitorInterval shutdownGracePeriod
    shutdownGracePeriodCriticalPods`
  ]: duration,
  [
    `port readOnlyPort registryPullQPS registryBurst eventRecordQPS eventBurst healthzPort
    oomScoreAdj nodeLeaseDurationSeconds imageGCHighThresholdPercent imageGCLowThresholdPercent
    maxPods nodeStatusMaxImages kubeAPIQPS kubeAPIBurst maxParallelImagePulls
    evictionMaxPodGracePeriod podsPerCore iptablesMasqueradeBit iptablesDropBit containerLogMaxFiles
    containerLogMaxWorkers podPidsLimit maxOpenFiles`
  ]: integer,
  [
    `tlsCipherSuites preloadedImagesVerificationAllowlist clusterDNS enforceNodeAllocatable
    allowedUnsafeSysctls`
  ]: listOf(text),
  [
    `cpuManagerPolicyOptions topologyManagerPolicyOptions qosReserved evictionHard evictionSoft
    evictionSoftGracePeriod evictionMinimumReclaim systemReserved kubeReserved
    defaultPodSysctls`
  ]: mapOf(text),
  featureGates: mapOf(flag),
  "authentication authorization memorySwap logging crashLoopBackOff tracing userNamespaces": mapOf(
    any,
  ),
  "tlsCurvePreferences shutdownGracePeriodByPodPriority reservedMemory registerWithTaints": listOf(
    any,
  ),
  "staticPodURLHeader memoryThrottlingFactor": any,
}, true);
