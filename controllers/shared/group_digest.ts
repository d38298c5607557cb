// SPDX-License-Identifier: AGPL-3.0-or-later

/** Identifies the content of a manifest group. @module */

import { createHash } from "node:crypto";
import type { KubernetesManifestGroupStatusSpec } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { isDryRun, type ManifestGroup, overwrites } from "../../resources/kubernetes/manifests.ts";
import { ANNOTATION_RETRY_HOOKS } from "../../resources/labels.ts";

/** A hash of the group, followed by the versions of its secrets. A change requires another sync. */
export function digestOfGroup(
  group: ManifestGroup,
  secrets: ReadonlyMap<string, { readonly version: number }> = new Map(),
): string {
  const { metadata: { phase, annotations }, spec: { mode, data, compressedData } } = group;
  const hash = createHash("sha256").update(`${phase} ${mode} ${isDryRun(group)} `).update(data)
    .update(compressedData).update(annotations[ANNOTATION_RETRY_HOOKS] ?? "")
    .update(overwrites(group) ? "overwrite" : "").digest("hex");
  return [hash, ...[...secrets].map(([name, { version }]) => `${name}@${version}`)].join(" ");
}

/** Whether a status describes the current content of the group, with any version of its secrets. */
export function isStatusOf(
  group: ManifestGroup,
  { sha256 }: KubernetesManifestGroupStatusSpec,
): boolean {
  return sha256.startsWith(digestOfGroup(group));
}
