// SPDX-License-Identifier: AGPL-3.0-or-later

/** The IDs that a template gives its resources. They are the same as those of `omnictl`. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import { LABEL_CLUSTER, LABEL_CLUSTER_MACHINE, LABEL_MACHINE_SET } from "../labels.ts";
import type { Pairs, SetDocument } from "./model.ts";

/** The prefix of the labels and annotations that a template must not set. */
export const RESERVED_PREFIX = "omni.sidero.dev/";

/** The annotation with the name of a patch or a manifest. */
export const NAME_ANNOTATION = "name";

/** The name of the control plane set, which follows the cluster's name in its ID. */
export const CONTROL_PLANE_NAME = "control-planes";

/** The name of a worker set that has none. */
export const DEFAULT_WORKERS_NAME = "workers";

/** The name of the patch that `install.disk` becomes. */
export const INSTALL_DISK_NAME = "install-disk";

/** The weight of the first patch and the first manifest of a cluster. */
export const FIRST_CLUSTER_WEIGHT = 200;

/** The ID of a machine set. */
export function setIdOf(cluster: string, { kind, name }: SetDocument): string {
  const suffix = kind === "ControlPlane" ? CONTROL_PLANE_NAME : name || DEFAULT_WORKERS_NAME;
  return `${cluster}-${suffix}`;
}

/** The ID of the machine, the machine set or the cluster that scope labels select. */
export function targetOf(labels: Pairs): string {
  return labels[LABEL_CLUSTER_MACHINE] ?? labels[LABEL_MACHINE_SET] ?? labels[LABEL_CLUSTER] ?? "";
}

/** The ID of the ExtensionsConfiguration with these scope labels. */
export function extensionsIdOf(labels: Pairs): string {
  return `schematic-${targetOf(labels)}`;
}

/** The ID of a list item without its weight. Health checks have no weight. */
export function unweightedIdOf(labels: Pairs, name: string): string {
  const prefix = LABEL_CLUSTER_MACHINE in labels
    ? "cm-"
    : LABEL_MACHINE_SET in labels
    ? ""
    : "cluster-";
  return `${prefix}${targetOf(labels)}-${name}`;
}

/** Puts a weight in front of an ID, so that the IDs sort as their weights do. */
export function withWeight(weight: number, id: string): string {
  return `${String(weight).replace(/^\d+/, (digits) => digits.padStart(3, "0"))}-${id}`;
}

/** An ID without the weight at its start. */
export function withoutWeight(id: string): string {
  return id.replace(/^\d+(?:\.\d+)?-/, "");
}

/** The ID of a patch or a manifest. */
export function weightedIdOf(weight: number, labels: Pairs, name: string): string {
  return withWeight(weight, unweightedIdOf(labels, name));
}

/** Whether the ID of a patch, a manifest or a health check shows that a template created it. */
export function hasGeneratedId({ type, id, labels, annotations }: Metadata): boolean {
  if (type === KubernetesHealthCheck.type) return id.startsWith(unweightedIdOf(labels, ""));
  const name = annotations[NAME_ANNOTATION];
  return (type === ConfigPatch.type || type === KubernetesManifestGroup.type) &&
    name !== undefined && /^\d/.test(id) && id === weightedIdOf(parseInt(id), labels, name);
}
