// SPDX-License-Identifier: AGPL-3.0-or-later

/** The labels and taints that a configuration gives its Node, and which of them a worker may set. @module */

import type { ConfigDocument } from "./documents.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import { pick } from "./validate/checks.ts";

/** A taint of a Node. */
export interface Taint {
  readonly key: string;
  readonly value: string;
  readonly effect: string;
}

/** Labels and taints. */
export interface NodeMetadata {
  readonly labels: Readonly<Record<string, string>>;
  readonly taints: readonly Taint[];
}

const KUBELET_LABELS: ReadonlySet<string> = new Set([
  "kubernetes.io/arch",
  "kubernetes.io/hostname",
  "kubernetes.io/os",
  "beta.kubernetes.io/arch",
  "beta.kubernetes.io/instance-type",
  "beta.kubernetes.io/os",
  "failure-domain.beta.kubernetes.io/region",
  "failure-domain.beta.kubernetes.io/zone",
  "topology.kubernetes.io/region",
  "topology.kubernetes.io/zone",
]);

/** Whether the NodeRestriction admission plugin forbids a kubelet to change this label. */
export function isRestrictedLabel(key: string): boolean {
  return /(?:^|\.)(?:kubernetes|k8s)\.io\//.test(key) && !KUBELET_LABELS.has(key) &&
    !/(?:^|\.)(?:kubelet|node)\.kubernetes\.io\//.test(key);
}

/** Reads the labels and taints, from the v1alpha1 document and from KubeNodeConfig. */
export function nodeMetadataOf(documents: readonly ConfigDocument[]): NodeMetadata {
  const entriesOf = (old: string, field: string): [string, string][] =>
    documents.flatMap(({ kind, value }) => {
      const path = kind === MAIN_KIND ? old : kind === "KubeNodeConfig" ? field : undefined;
      return Object.entries(Object(path && pick(value, path)));
    }).map(([key, value]) => [key, String(value ?? "")]);
  return {
    labels: Object.fromEntries(entriesOf("machine.nodeLabels", "labels")),
    taints: entriesOf("machine.nodeTaints", "taints").map(([key, text]) => {
      const colon = text.lastIndexOf(":");
      return { key, value: text.slice(0, Math.max(colon, 0)), effect: text.slice(colon + 1) };
    }),
  };
}

/** What a worker cannot set on its own Node: every taint, and the restricted labels. */
export function restrictedOf({ labels, taints }: NodeMetadata): NodeMetadata {
  const restricted = Object.entries(labels).filter(([key]) => isRestrictedLabel(key));
  return { labels: Object.fromEntries(restricted), taints };
}

/** Formats a taint as kubectl does. */
export function formatTaint({ key, value, effect }: Taint): string {
  return `${key}${value === "" ? "" : `=${value}`}:${effect}`;
}

/** The taints that are new or changed. */
export function addedTaints(before: readonly Taint[], after: readonly Taint[]): Taint[] {
  const known = new Set(before.map(formatTaint));
  return after.filter((taint) => !known.has(formatTaint(taint)));
}

/** Whether a taint deletes the running pods that do not tolerate it. */
export function isEvicting({ effect }: Taint): boolean {
  return effect === "NoExecute";
}
