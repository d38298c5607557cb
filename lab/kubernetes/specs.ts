// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Talos's controllers that turn a configuration into the kubelet's settings and the static pod
 * manifests, and the resources that they write.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { create, type JsonObject } from "@bufbuild/protobuf";
import { asTree, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import {
  APIServerConfigSpecSchema,
  ControllerManagerConfigSpecSchema,
  KubeletConfigSpecSchema,
  KubeletSpecSpecSchema,
  SchedulerConfigSpecSchema,
  SecretsStatusSpecSchema,
  StaticPodSpecSchema,
} from "../../proto/gen/talos/resource/k8s_pb.ts";
import { type Boot, isControlPlane } from "../boot/boot.ts";
import { encodeSpec } from "../resources/resource_store.ts";
import { pause, REAL_MS, scaled, waitUpTo } from "../boot/timing.ts";
import { publishEtcdConfig } from "../etcd/service_spec.ts";
import { hasEtcdControllers, isRecentTalos } from "../versions.ts";
import type { ClusterWorld } from "../world.ts";
import { CNI } from "./cni.ts";
import { componentOf, publishManifests, sectionOf } from "./components.ts";
import { setControllerError } from "./controllers.ts";
import { denialOf } from "./flags.ts";
import { publishNodeIp } from "./node_faults.ts";
import { renderPodFiles } from "./pod_files.ts";
import {
  apiServerFileError,
  lacksControlPlaneInputs,
  lacksKubeletInputs,
} from "./required_documents.ts";
import { CONTROL_PLANE_PODS, type PodManifest, type PodName } from "./runtime.ts";

const STATIC_POD = "StaticPods.kubernetes.talos.dev";
const SECRETS_STATUS = "SecretStatuses.kubernetes.talos.dev";

const RENDERED_ELSEWHERE = ["certSANs", "admissionControl", "auditPolicy", "authorizationConfig"];

/** The resource type with the settings of each static pod. */
const CONFIG_TYPES = {
  "kube-apiserver": "APIServerConfigs.kubernetes.talos.dev",
  "kube-controller-manager": "ControllerManagerConfigs.kubernetes.talos.dev",
  "kube-scheduler": "SchedulerConfigs.kubernetes.talos.dev",
} as const;

/** Renders the specs again after each change of the configuration or etcd, until power-off. */
export async function renderSpecs(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const etcd = () => boot.services.get("etcd");
  let graceEndsMs: number | undefined;
  for (;;) {
    const [config, service] = [boot.config, etcd()];
    const nowMs = boot.core.clock.nowMs();
    const hasGrace = hasEtcdControllers(boot.version) && service?.health !== "healthy" &&
      boot.etcdPhase !== "left" && boot.kubernetes.manifests.size > 0;
    graceEndsMs = hasGrace ? graceEndsMs ?? nowMs + scaled(boot, REAL_MS.etcdGrace) : undefined;
    const graceMs = (graceEndsMs ?? nowMs) - nowMs;
    renderKubeletSpec(boot);
    if (isControlPlane(boot)) {
      publishEtcdConfig(boot);
      renderStaticPods(boot, graceMs > 0);
      publishManifests(boot, cluster);
      deployCni(boot, cluster);
    }
    boot.core.changed.fire();
    const hasChanged = (): boolean => boot.config !== config || etcd() !== service;
    if (graceMs > 0) await waitUpTo(boot, graceMs, hasChanged);
    else await boot.core.changed.until(hasChanged, boot.signal);
    await pause(boot, scaled(boot, REAL_MS.reconcile));
  }
}

/** Talos deploys Flannel or the CNI at a URL unless it is told not to, and never removes it. */
function deployCni({ config }: Boot, cluster: ClusterWorld): void {
  const documents = config?.documents ?? [];
  const isConfigured = documents.some(({ kind }) => kind === "KubeNetworkConfig")
    ? documents.some(({ kind, value }) =>
      kind === "KubeFlannelCNIConfig" ||
      CNI.test(String(
        kind === "KubeExternalManifestConfig"
          ? [value.name, value.url]
          : valueAt(value, "cluster", "extraManifests"),
      ))
    )
    : documents.every(({ value }) =>
      valueAt(value, "cluster", "network", "cni", "name") !== "none"
    );
  if (!isConfigured || cluster.hasTalosCni) return;
  cluster.hasTalosCni = true;
  cluster.changed.fire();
}

function renderKubeletSpec(boot: Boot): void {
  const { image, flags } = componentOf(boot, "kubelet");
  const section = sectionOf(boot, "kubelet");
  const { endpoint, bootstrapToken } = boot.config?.facts ?? {};
  const spec = {
    image,
    flags: settingsOfFlags(flags),
    nodeName: boot.hostname,
    acceptedCas: boot.config?.trustedKubernetesCas ?? "",
    rest: JSON.stringify([section, endpoint, bootstrapToken]),
  };
  boot.resources.put(
    "KubeletConfigs.kubernetes.talos.dev",
    "kubelet",
    KubeletConfigSpecSchema,
    create(KubeletConfigSpecSchema, { image }),
    { yaml: jsonLine({ ...section, image }) },
  );
  const denial = denialOf("kubelet", boot.version, spec.flags);
  setControllerError(boot, "k8s.KubeletSpecController", denial);
  if (!publishNodeIp(boot) || denial !== undefined || lacksKubeletInputs(boot)) return;
  if (isDeepStrictEqual(spec, boot.kubernetes.kubeletSpec)) return;
  boot.kubernetes.kubeletSpec = spec;
  boot.resources.putEncoded("KubeletSecrets.secrets.talos.dev", "kubelet", {
    protoSpec: new Uint8Array(),
    yamlSpec: jsonLine([spec.acceptedCas, endpoint, bootstrapToken]),
  });
  const fields = {
    image,
    args: [`--hostname-override=${boot.hostname}`, ...argsOf(flags)].sort(),
    expectedNodename: boot.hostname,
    config: asTree(section.extraConfig ?? section.config) as JsonObject,
  };
  boot.resources.put(
    "KubeletSpecs.kubernetes.talos.dev",
    "kubelet",
    KubeletSpecSpecSchema,
    create(KubeletSpecSpecSchema, fields),
    { yaml: jsonLine({ ...section, ...fields }) },
  );
}

/**
 * Talos renders the pods while etcd is healthy, and removes them while etcd does not run. From 1.15
 * on they outlast a short failure of etcd.
 */
function renderStaticPods(boot: Boot, isInGracePeriod: boolean): void {
  const secretsVersion = publishSecretsStatus(boot);
  const versions = CONTROL_PLANE_PODS.map((name) => [name, publishPodConfig(boot, name)] as const);
  const denied = reportDeniedFlags(boot);
  renderPodFiles(boot);
  const { podFilesVersion } = boot.kubernetes;
  const etcd = boot.services.get("etcd");
  const isUnhealthy = etcd?.state === "Running" && etcd.health !== "healthy";
  if (isUnhealthy && !hasEtcdControllers(boot.version)) return;
  const hasEtcd = isInGracePeriod || etcd?.state === "Running" && !isUnhealthy;
  const before = boot.kubernetes.manifests;
  const after = new Map<PodName, PodManifest>();
  for (const [name, version] of versions) {
    const { image, flags, isDisabled } = componentOf(boot, name);
    if (!hasEtcd || isDisabled || podFilesVersion === undefined) {
      boot.resources.remove(STATIC_POD, name);
      continue;
    }
    const old = before.get(name);
    if (denied.includes(name) || lacksControlPlaneInputs(boot)) {
      if (old !== undefined) after.set(name, old);
      continue;
    }
    const annotations = {
      "talos.dev/secrets-version": secretsVersion,
      "talos.dev/config-version": version,
      ...name === "kube-apiserver" && { "talos.dev/config-file-version": podFilesVersion },
    };
    const fileError = name === "kube-apiserver" ? apiServerFileError(boot) : undefined;
    const manifest = { image, flags: settingsOfFlags(flags), annotations, fileError };
    after.set(name, old !== undefined && isDeepStrictEqual(old, manifest) ? old : manifest);
    const pod = {
      apiVersion: "v1",
      kind: "Pod",
      metadata: {
        name,
        namespace: "kube-system",
        annotations,
        labels: { tier: "control-plane", "k8s-app": name },
      },
      spec: {
        containers: [{ name, image, command: [`/usr/local/bin/${name}`, ...argsOf(flags)] }],
      },
    };
    const spec = create(StaticPodSpecSchema, { pod });
    boot.resources.put(STATIC_POD, name, StaticPodSpecSchema, spec, { yaml: jsonLine(pod) });
  }
  if (!isDeepStrictEqual(before, after)) boot.kubernetes.manifests = after;
}

/** Returns the pods that Talos cannot render. They keep their old manifests until the next boot. */
function reportDeniedFlags(boot: Boot): PodName[] {
  const denials = CONTROL_PLANE_PODS.map((name) =>
    denialOf(name, boot.version, componentOf(boot, name).flags.keys())
  );
  if (isRecentTalos(boot.version)) {
    for (const [at, name] of ["APIServer", "ControllerManager", "Scheduler"].entries()) {
      setControllerError(boot, `k8s.ControlPlane${name}FinalController`, denials[at]);
    }
  } else setControllerError(boot, "k8s.ControlPlaneStaticPodController", denials.find(Boolean));
  return CONTROL_PLANE_PODS.filter((_, at) => denials[at] !== undefined);
}

/**
 * Publishes and returns the secrets version, which increases when the CAs or the API server's names
 * change.
 */
function publishSecretsStatus(boot: Boot): string {
  const { facts, trustedKubernetesCas } = boot.config ?? {};
  const inputs = jsonLine([trustedKubernetesCas, facts?.apiServerSans, facts?.endpoint]);
  const root = { protoSpec: new Uint8Array(), yamlSpec: inputs };
  boot.resources.putEncoded("KubernetesSecrets.secrets.talos.dev", "k8s-certs", root);
  const version = boot.resources.versionOf("KubernetesSecrets.secrets.talos.dev", "k8s-certs");
  const status = create(SecretsStatusSpecSchema, { ready: true, version });
  boot.resources.put(SECRETS_STATUS, "static-pods", SecretsStatusSpecSchema, status);
  return version;
}

/** Writes the settings of a pod, and returns the version of that resource. */
function publishPodConfig(boot: Boot, name: PodName): string {
  const { image, flags, isDisabled } = componentOf(boot, name);
  const extraArgs = Object.fromEntries(
    [...flags].map(([flag, values]) => [flag, { values: [...values] }]),
  );
  const section = Object.fromEntries(
    Object.entries(sectionOf(boot, name)).filter(([field]) => !RENDERED_ELSEWHERE.includes(field)),
  );
  const main = boot.config?.documents.find(({ value }) => "cluster" in value)?.value ?? {};
  const subnets = name === "kube-scheduler"
    ? undefined
    : valueAt(main, "cluster", "network", "serviceSubnets");
  const yaml = jsonLine({ ...section, serviceCIDRs: subnets });
  const fields = { image, extraArgs, enabled: !isDisabled };
  const schema = name === "kube-apiserver"
    ? APIServerConfigSpecSchema
    : name === "kube-scheduler"
    ? SchedulerConfigSpecSchema
    : ControllerManagerConfigSpecSchema;
  const spec = encodeSpec(schema, create(schema, fields), yaml);
  const hasFinal = isRecentTalos(boot.version) && !denialOf(name, boot.version, flags.keys());
  const ids = hasFinal ? [name, `final-${name}`] : [name];
  for (const id of ids) boot.resources.putEncoded(CONFIG_TYPES[name], id, spec);
  return boot.resources.versionOf(CONFIG_TYPES[name], ids.at(-1) ?? name);
}

function settingsOfFlags(flags: ReadonlyMap<string, readonly string[]>): string[] {
  return [...flags].map(([name, values]) => `${name}=${values.join(",")}`);
}

function argsOf(flags: ReadonlyMap<string, readonly string[]>): string[] {
  return [...flags].map(([name, values]) => `--${name}=${values.join(",")}`).sort();
}

/** Serializes a value as one line of JSON, which is also valid YAML. */
function jsonLine(value: Tree | readonly unknown[]): string {
  return `${JSON.stringify(value)}\n`;
}
