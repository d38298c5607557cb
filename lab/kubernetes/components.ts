// SPDX-License-Identifier: AGPL-3.0-or-later

/** What of Kubernetes a machine runs, as its configuration says. @module */

import { create, type JsonObject } from "@bufbuild/protobuf";
import { asText, asTrees, valueAt } from "../../kubernetes/objects.ts";
import { type Manifest, parseManifests } from "../../lang/yaml/manifests.ts";
import { ManifestSpecSchema } from "../../proto/gen/talos/resource/k8s_pb.ts";
import { type Component, settingsOf } from "../../talos/config/kubernetes_components.ts";
import { type Boot, isControlPlane } from "../boot.ts";
import type { ClusterWorld } from "../world.ts";
import type { StaticPod } from "./node_table.ts";

/** The settings of a part in the configuration that is in force. */
export function componentOf({ config }: Boot, component: Component) {
  return settingsOf(config?.documents ?? [], component);
}

/** How an image fails in this world, if it does. */
export function faultOfImage({ core }: Boot, image: string) {
  return [...core.world.faultyImages].find(([part]) => image.includes(part))?.[1];
}

/** The static pods, once they had time to start. */
export function staticPodsOf(boot: Boot): StaticPod[] {
  if (!isControlPlane(boot)) return [];
  return (["kube-apiserver", "kube-controller-manager", "kube-scheduler"] as const).flatMap(
    (name) => {
      const { image, isDisabled } = componentOf(boot, name);
      const fault = faultOfImage(boot, image);
      const waiting = fault === "crashes"
        ? "CrashLoopBackOff"
        : fault && !boot.images.has(image)
        ? "ImagePullBackOff"
        : "";
      return isDisabled ? [] : { name, image, waiting };
    },
  );
}

/** Renders kube-proxy and the inline manifests, and creates in the emulated API what is missing. */
export function publishManifests(boot: Boot, cluster: ClusterWorld): void {
  if (!isControlPlane(boot)) return;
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
  const own = [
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

/** Talos logs a manifest that it cannot read, and goes on. */
function readable(text: string): Manifest[] {
  try {
    return parseManifests(text);
  } catch {
    return [];
  }
}
