// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Kubernetes components in the configuration of a machine. @module */

import { create, type JsonObject } from "@bufbuild/protobuf";
import { asText, asTree, asTrees, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import { versionOfImage } from "../../lib/lang/version.ts";
import { type Manifest, parseManifests } from "../../lib/lang/yaml/manifests.ts";
import { ManifestSpecSchema } from "../../proto/gen/talos/resource/k8s_pb.ts";
import { type Component, settingsOf } from "../../talos/config/kubernetes_components.ts";
import type { Boot } from "../boot/boot.ts";
import { assumePulled, pullMissing } from "../images/workload_images.ts";
import { bootstrapObjects } from "../node/manifests.ts";
import type { ClusterWorld } from "../world.ts";
import { flagError, type Program } from "./flags.ts";
import type { PodManifest } from "./runtime.ts";

/** The settings of a component in the active configuration. */
export function componentOf({ config }: Boot, component: Component) {
  return settingsOf(config?.documents ?? [], component);
}

/** The fault that is injected for an image, if any. */
export function faultOfImage({ core }: Boot, image: string) {
  return [...core.world.faultyImages].find(([part]) => image.includes(part))?.[1];
}

/** Whether an image is neither on the machine nor in any registry that the machine reaches. */
export async function isImageMissing(boot: Boot, image: string): Promise<boolean> {
  return faultOfImage(boot, image) === "missing" && !boot.images.has(image) ||
    !(boot.core.pullsImages ? await pullMissing(boot, image) : assumePulled(boot, image));
}

/** The error with which a component exits at its start; `undefined` when it keeps running. */
export function startErrorOf(
  boot: Boot,
  program: Program,
  { image, flags, fileError }: Pick<PodManifest, "image" | "flags" | "fileError">,
): string | undefined {
  return faultOfImage(boot, image) === "crashes"
    ? `exec /usr/local/bin/${program}: exec format error`
    : flagError(program, versionOf(image), flags) ?? fileError;
}

/** Why runc cannot mount one of the kubelet's `extraMounts`. It needs a file system or a bind option. */
export function mountErrorOf(boot: Boot): string | undefined {
  const mount = asTrees(sectionOf(boot, "kubelet").extraMounts).find(({ type, options }) =>
    (type ?? "none") === "none" && ![options].flat().some((word) => /^r?bind$/.test(asText(word)))
  );
  if (mount === undefined) return undefined;
  const [source, destination] = [asText(mount.source), asText(mount.destination)];
  return `error mounting "${source}" to rootfs at "${destination}": ` +
    `mount ${source}:${destination} (via /proc/self/fd/6): no such device`;
}

/** The Kubernetes version of an image, with `v`. */
export function versionOf(image: string): string {
  return `v${versionOfImage(image) ?? "1.34.1"}`;
}

/** Each component's document kind from contract 1.14 on, and its earlier path in v1alpha1. */
const SECTIONS = {
  "kube-apiserver": ["KubeAPIServerConfig", "cluster", "apiServer"],
  "kube-controller-manager": ["KubeControllerManagerConfig", "cluster", "controllerManager"],
  "kube-scheduler": ["KubeSchedulerConfig", "cluster", "scheduler"],
  kubelet: ["KubeletConfig", "machine", "kubelet"],
  etcd: ["EtcdMemberConfig", "cluster", "etcd"],
} as const;

/** All settings of a component in the active configuration. */
export function sectionOf({ config }: Boot, program: Program): Tree {
  const [kind, ...path] = SECTIONS[program];
  const documents = config?.documents ?? [];
  return documents.find((document) => document.kind === kind)?.value ??
    asTree(documents.map(({ value }) => valueAt(value, ...path)).find(Boolean));
}

/** Renders kube-proxy and the inline manifests, and creates the objects that are missing. */
export function publishManifests(boot: Boot, cluster: ClusterWorld): void {
  const { image, isDisabled } = componentOf(boot, "kube-proxy");
  const name = "kube-proxy";
  const metadata = { name, namespace: "kube-system" };
  const labels = { "k8s-app": name };
  const spec = {
    selector: { matchLabels: labels },
    template: {
      metadata: { labels },
      spec: { serviceAccountName: name, containers: [{ name, image }] },
    },
  };
  const own = cluster.real?.nodes ? bootstrapObjects(boot.config?.documents ?? []) : [
    { apiVersion: "v1", kind: "ServiceAccount", metadata },
    ...(isDisabled ? [] : [{ apiVersion: "apps/v1", kind: "DaemonSet", metadata, spec }]),
  ];
  const inline = (boot.config?.documents ?? []).flatMap(({ value }) =>
    asTrees(valueAt(value, "cluster", "inlineManifests"))
  );
  const manifests = [
    ...own.map((object) => JSON.stringify(object)),
    ...inline.map(({ contents }) => asText(contents)),
  ].flatMap(readable);
  const items = manifests.map(({ object }) => ({ object: object as JsonObject }));
  boot.resources.put(
    "Manifests.kubernetes.talos.dev",
    "10-bootstrap",
    ManifestSpecSchema,
    create(ManifestSpecSchema, { items }),
    {
      yaml: `${JSON.stringify(items.map(({ object }) => object))}\n`,
    },
  );
  for (const manifest of manifests) cluster.objects.bootstrap(manifest);
}

/** Parses manifests. Like Talos, the emulator continues after an invalid one. */
function readable(text: string): Manifest[] {
  try {
    return parseManifests(text);
  } catch {
    return [];
  }
}
