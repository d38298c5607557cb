// SPDX-License-Identifier: AGPL-3.0-or-later

/** containerd, its registry mirrors, and the static pods of a real node. @module */

import { asText, asTree, asTrees, type Tree } from "../../adapters/kubernetes/objects.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import type { Boot } from "../boot/boot.ts";
import { registryEndpoints } from "../images/registry_endpoints.ts";
import { PAUSE_IMAGE } from "../images/workload_images.ts";
import { fileItem, type HostItem } from "./host.ts";
import { CNI_DIRECTORY } from "./programs.ts";
import { type Documents, ofKind, setting } from "./settings.ts";

/** Where the kubelet finds static pods. */
export const MANIFESTS = "/etc/kubernetes/manifests";

// The node cannot write cgroups, so resource limits are not enforced.
const CONTAINERD = `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${PAUSE_IMAGE}"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = { bin_dir = "${CNI_DIRECTORY}", conf_dir = "/etc/cni/net.d" }
registry = { config_path = "/etc/cri/hosts" }
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
`;

/** Debian's containerd is older than Talos's. Only the options of runtimes mean the same in both. */
function runtimeOptions({ files, version }: Boot, documents: Documents): string {
  const path = "/etc/cri/conf.d/20-customization.part";
  // Talos 1.14 reads this file from the active configuration.
  const active = documents.flatMap(({ value }) => asTrees(asTree(value.machine).files))
    .find((file) => file.path === path)?.content;
  return [
    asText(talosMinor(version) >= 14 ? active : files.get(path)),
    ...ofKind(documents, "CRICustomizationConfig").map(({ content }) => asText(content)),
  ].join("\n").split(/^\s*(?=\[plugins)/m).filter((table) => /^.*\.options\]/.test(table))
    .join("\n").replaceAll("io.containerd.cri.v1.runtime", "io.containerd.grpc.v1.cri");
}

/** All labs on a host run as one user, for whom the kernel allows only 200 keyrings by default. */
function withoutKeyrings(tables: string): string {
  const runc = '[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]';
  const header = /^.*\.runc\.options\]/m;
  return (header.test(tables) ? tables : `${tables}\n${runc}\n`)
    .replace(header, "$&\nNoNewKeyring = true");
}

/** The state of the node's container runtime. */
export function containerItems(boot: Boot): HostItem[] {
  const documents = boot.config?.documents ?? [];
  const config = CONTAINERD + withoutKeyrings(runtimeOptions(boot, documents));
  return [
    ...mirrorItems(documents),
    fileItem("/etc/containerd/config.toml", config),
    { program: "containerd", command: ["containerd"], config },
    ...staticPods(boot, documents).map((pod) => {
      const name = encodeURIComponent(asText(asTree(pod.metadata).name));
      return fileItem(`${MANIFESTS}/${name}.json`, JSON.stringify(pod));
    }),
  ];
}

function mirrorItems(documents: Documents): HostItem[] {
  const names = [
    ...Object.keys(asTree(setting(documents, "machine.registries.mirrors"))),
    ...ofKind(documents, "RegistryMirrorConfig").map(({ name }) => asText(name)),
  ].flatMap((name) => name === "*" ? ["docker.io", "ghcr.io", "registry.k8s.io"] : name);
  return names.map((name) => {
    const hosts = registryEndpoints(documents, name).map(({ url, isInsecure }) => ({
      url: JSON.stringify(url.href),
      options: `override_path = true\nskip_verify = ${isInsecure}`,
    }));
    const last = hosts.pop();
    const text = [
      `server = ${last?.url}\n${last?.options}\n[host]`,
      ...hosts.map(({ url, options }) => `[host.${url}]\n${options}`),
    ].join("\n");
    return fileItem(`/etc/cri/hosts/${name.replaceAll("/", "_")}/hosts.toml`, text);
  });
}

/** The user's static pods, and an idle pod for each emulated control plane pod that serves. */
function staticPods(boot: Boot, documents: Documents): Tree[] {
  const serving = [...boot.kubernetes.pods.values()].filter(({ isServing }) => isServing);
  return [
    ...asTrees(setting(documents, "machine.pods")),
    ...ofKind(documents, "KubeStaticPodConfig").map(({ pod }) => asTree(pod)),
    ...serving.map(({ name, image, annotations }) => ({
      apiVersion: "v1",
      kind: "Pod",
      metadata: {
        name,
        namespace: "kube-system",
        labels: { tier: "control-plane", "k8s-app": name },
        annotations,
      },
      spec: {
        hostNetwork: true,
        terminationGracePeriodSeconds: 0,
        containers: [{ name, image }],
      },
    })),
  ];
}
