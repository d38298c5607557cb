// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds settings that appear in both v1alpha1 and another document. @module */

import { pick, pickEntries } from "./checks.ts";
import type { ConfigModel } from "../config_load.ts";
import type { Fields } from "../schema/decode.ts";
import { MAIN_KIND } from "../schema/schema.ts";

/** A v1alpha1 setting that a dedicated document replaces. */
type Conflict = readonly [
  /** Path in the main document; also where the finding points. */
  path: string,
  message: string,
  /** Decides whether the value conflicts. By default any value does. */
  isConflict?: (value: unknown, document: Fields) => boolean,
];

function isNotEmpty(value: unknown): boolean {
  if (Array.isArray(value)) return value.length > 0;
  return value instanceof Map ? value.size > 0 : value !== "" && value !== 0 && value !== false;
}

const REMOVE_ADVICE = "Please remove it and use only the new";

const ETCD_IS_SET = "etcd config is already set in v1alpha1 config (.cluster.etcd)";

/** Conflicts by kind; the first that applies is reported. */
const CONFLICTS: Readonly<Record<string, readonly Conflict[]>> = {
  CRIBaseRuntimeSpecConfig: [[
    "machine.baseRuntimeSpecOverrides",
    "base runtime spec overrides are already set in v1alpha1 config",
  ]],
  DiscoveryIdentityConfig: (["cluster.id", "cluster.secret"] as const).map((path) => [
    path,
    "cluster identity is already configured in .cluster.id/.cluster.secret of the v1alpha1 config",
    isNotEmpty,
  ]),
  DiscoveryServiceConfig: [[
    "cluster.discovery",
    "discovery service is already configured in .cluster.discovery of the v1alpha1 config",
  ]],
  EtcdCAConfig: [["cluster.etcd", ETCD_IS_SET]],
  EtcdMemberConfig: [["cluster.etcd", ETCD_IS_SET]],
  HostnameConfig: [
    ["machine.network.hostname", "static hostname is already set in v1alpha1 config", isNotEmpty],
    [
      "machine.features.stableHostname",
      "stable hostname is already set in v1alpha1 config",
      isNotEmpty,
    ],
  ],
  ImageCacheConfig: [[
    "machine.features.imageCache",
    "image cache config is already set in v1alpha1 config",
  ]],
  KubeAPIServerCAConfig: [[
    "cluster.ca",
    "kube-apiserver CA is already set in v1alpha1 config (.cluster.ca)",
  ]],
  KubeAPIServerConfig: [
    [
      "cluster.apiServer",
      "kube-apiserver config is already set in v1alpha1 config (.cluster.apiServer)",
    ],
    [
      "cluster.controlPlane.localAPIServerPort",
      "kube-apiserver API port is already set in v1alpha1 config (.cluster.controlPlane.localAPIServerPort)",
      isNotEmpty,
    ],
  ],
  KubeAdmissionControlConfig: [[
    "cluster.apiServer.admissionControl",
    "admission control plugin config is already set in v1alpha1 config",
    isNotEmpty,
  ]],
  KubeAggregatorCAConfig: [[
    "cluster.aggregatorCA",
    "kube-apiserver aggregator CA is already set in v1alpha1 config (.cluster.aggregatorCA), " +
    "please remove it and use the new KubeAggregatorCAConfig document instead",
  ]],
  KubeAuditPolicyConfig: [[
    "cluster.apiServer.auditPolicy",
    "audit policy config is already set in v1alpha1 config",
    isNotEmpty,
  ]],
  KubeAuthenticationWebhookConfig: [[
    "cluster.apiServer.extraArgs",
    "an authentication-token-webhook-* argument of kube-apiserver is already set in v1alpha1 " +
    "config (.cluster.apiServer.extraArgs)",
    (value) =>
      value instanceof Map &&
      [...value.keys()].some((flag) => flag.startsWith("authentication-token-webhook-")),
  ]],
  KubeAuthorizerConfig: [[
    "cluster.apiServer.admissionControl",
    "admission control plugin config is already set in v1alpha1 config",
    isNotEmpty,
  ]],
  KubeClusterConfig: [
    [
      "cluster.clusterName",
      "cluster name is already set in the v1alpha1 config (.cluster.clusterName). " +
      `${REMOVE_ADVICE} KubeClusterConfig document to avoid conflicts`,
      isNotEmpty,
    ],
    [
      "cluster.controlPlane.endpoint",
      "cluster endpoint is already set in the v1alpha1 config (.cluster.controlPlane.endpoint). " +
      `${REMOVE_ADVICE} KubeClusterConfig document to avoid conflicts`,
    ],
  ],
  KubeControllerManagerConfig: [
    [
      "cluster.controllerManager",
      "kube-controller-manager config is already set in v1alpha1 config (.cluster.controllerManager)",
    ],
    [
      "machine.controlPlane.controllerManager",
      "kube-controller-manager config is already set in v1alpha1 config (.machine.controlplane.controllerManager)",
    ],
  ],
  KubeCoreDNSConfig: [[
    "cluster.coreDNS",
    "CoreDNS config is already set in v1alpha1 config (.cluster.coreDNS)",
  ]],
  KubeCredentialProviderConfig: [[
    "machine.kubelet",
    "cannot use KubeCredentialProviderConfig with legacy kubelet configuration (.machine.kubelet)",
  ]],
  KubeEtcdEncryptionConfig: (["secretboxEncryptionSecret", "aescbcEncryptionSecret"] as const)
    .map((name) => [
      `cluster.${name}`,
      "etcd encryption config is already set in v1alpha1 config",
      isNotEmpty,
    ]),
  KubeFlannelCNIConfig: [[
    "cluster.network",
    "cluster network config in v1alpha1 config (.machine.cluster.network) can't be used with " +
    "KubeFlannelCNIConfig document, please remove it to avoid conflicts",
  ]],
  KubeNetworkConfig: [[
    "cluster.network",
    "cluster network config is already set in the v1alpha1 config (.machine.cluster.network). " +
    `${REMOVE_ADVICE} KubeNetworkConfig document to avoid conflicts`,
  ]],
  KubeNodeConfig: [
    ...["cluster.allowSchedulingOnControlPlanes", "cluster.allowSchedulingOnMasters"],
    ...["skipNodeRegistration", "registerWithFQDN", "nodeIP"].map((name) =>
      `machine.kubelet.${name}`
    ),
    ...["nodeLabels", "nodeAnnotations", "nodeTaints"].map((name) => `machine.${name}`),
  ].map((path) => [path, `.${path} is already set in v1alpha1 config`]),
  KubePrismConfig: [[
    "machine.features.kubePrism",
    "KubePrism config in v1alpha1 config (.machine.features.kubePrism) can't be used with " +
    "KubePrismConfig document, please remove it to avoid conflicts",
  ]],
  KubeProxyConfig: [[
    "cluster.proxy",
    "cluster proxy config in v1alpha1 config (.machine.cluster.proxy) can't be used with " +
    "KubeProxyConfig document, please remove it to avoid conflicts",
  ]],
  KubeSchedulerConfig: [
    [
      "cluster.scheduler",
      "kube-scheduler config is already set in v1alpha1 config (.cluster.scheduler)",
    ],
    [
      "machine.controlPlane.scheduler",
      "kube-scheduler config is already set in v1alpha1 config (.machine.controlplane.scheduler)",
    ],
  ],
  KubeServiceAccountConfig: [[
    "cluster.serviceAccount",
    "service account is already set in v1alpha1 config (.cluster.serviceAccount)",
  ]],
  KubeSpanConfig: [[
    "machine.network.kubespan",
    "kubespan is already configured in v1alpha1 machine.network.kubespan",
  ]],
  KubeTalosAPIAccessConfig: [[
    "machine.features.kubernetesTalosAPIAccess",
    ".machine.features.kubernetesTalosAPIAccess is already set in v1alpha1 config",
  ]],
  KubeletConfig: [[
    "machine.kubelet",
    "kubelet config is already set in v1alpha1 config (.machine.kubelet)",
  ]],
  ResolverConfig: [
    [
      "machine.network.searchDomains",
      ".machine.network.searchDomains is already set in v1alpha1 config",
    ],
    [
      "machine.network.nameservers",
      ".machine.network.nameservers is already set in v1alpha1 config",
      isNotEmpty,
    ],
    [
      "machine.network.disableSearchDomain",
      ".machine.network.disableSearchDomain is already set in v1alpha1 config",
      isNotEmpty,
    ],
    [
      "machine.features.hostDNS",
      ".machine.features.hostDNS is already set in v1alpha1 config",
      (_, document) => pickEntries(document, "hostDNS").length > 0,
    ],
  ],
  SeccompProfileConfig: [[
    "machine.seccompProfiles",
    "the seccomp profile is already declared in .machine.seccompProfiles",
    (value, { name }) => Array.isArray(value) && value.some((each) => pick(each, "name") === name),
  ]],
  TimeSyncConfig: [
    [
      "machine.time.disabled",
      "time sync cannot be disabled in both v1alpha1 and new-style configuration",
      isNotEmpty,
    ],
    [
      "machine.time.servers",
      "time servers cannot be specified in both v1alpha1 and new-style configuration",
      isNotEmpty,
    ],
    [
      "machine.time.bootTimeout",
      "boot timeout cannot be specified in both v1alpha1 and new-style configuration",
      isNotEmpty,
    ],
  ],
  UnattendedInstallConfig: [[
    "machine.install",
    "UnattendedInstallConfig config is incompatible with v1alpha1 config (.machine.install)",
  ]],
};

/** A setting of the main document, and the kind of the document that it conflicts with. */
export interface FoundConflict {
  readonly kind: string;
  readonly path: string;
  readonly message: string;
}

/** Finds settings that are in both the main document and another. */
export function findConflicts(model: ConfigModel): FoundConflict[] {
  const main = model.find(({ kind }) => kind === MAIN_KIND)?.value;
  return model.flatMap(({ kind, name, value }) => {
    const conflicts = kind === "VolumeConfig" ? volumeConflicts(name) : CONFLICTS[kind];
    const conflict = conflicts?.find(([path, , isConflict]) => {
      const setting = pick(main, path);
      return setting !== undefined && (isConflict?.(setting, value) ?? true);
    });
    return conflict === undefined ? [] : [{ kind, path: conflict[0], message: conflict[1] }];
  });
}

function volumeConflicts(name: string): readonly Conflict[] {
  if (name !== "STATE" && name !== "EPHEMERAL") return [];
  return [[
    `machine.systemDiskEncryption.${name.toLowerCase()}`,
    `system disk encryption for "${name}" is configured in both v1alpha1.Config and VolumeConfig`,
    (_, document) => pickEntries(document, "encryption").length > 0,
  ]];
}

/** Kinds that only control planes may have. */
export const CONTROL_PLANE_KINDS: ReadonlySet<string> = new Set([
  "EtcdCAConfig",
  "EtcdMemberConfig",
  "KubeAPIServerConfig",
  "KubeAdmissionControlConfig",
  "KubeAggregatorCAConfig",
  "KubeAuditPolicyConfig",
  "KubeAuthenticationConfig",
  "KubeAuthenticationWebhookConfig",
  "KubeAuthorizerConfig",
  "KubeControllerManagerConfig",
  "KubeCoreDNSConfig",
  "KubeEtcdEncryptionConfig",
  "KubeFlannelCNIConfig",
  "KubeProxyConfig",
  "KubeSchedulerConfig",
  "KubeServiceAccountConfig",
  "KubeTalosAPIAccessConfig",
]);
