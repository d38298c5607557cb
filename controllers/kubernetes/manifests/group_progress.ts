// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the progress of a manifest group without values that a Reader must not see. @module */

import { createHash } from "node:crypto";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { formatObjectName } from "../../../lib/lang/yaml/manifests.ts";
import type { KubernetesManifestGroupStatusSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { isDryRun, type ManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_RETRY_HOOKS } from "../../../resources/labels.ts";

/** A hash of the group, followed by the versions of its secrets. A change requires another sync. */
export function digestOfGroup(
  group: ManifestGroup,
  secrets: ReadonlyMap<string, { readonly version: number }> = new Map(),
): string {
  const { metadata: { phase, annotations }, spec: { mode, data, compressedData } } = group;
  const hash = createHash("sha256").update(`${phase} ${mode} ${isDryRun(group)} `).update(data)
    .update(compressedData).update(annotations[ANNOTATION_RETRY_HOOKS] ?? "").digest("hex");
  return [hash, ...[...secrets].map(([name, { version }]) => `${name}@${version}`)].join(" ");
}

/** Whether a status describes the current content of the group, with any version of its secrets. */
export function isStatusOf(
  group: ManifestGroup,
  { sha256 }: KubernetesManifestGroupStatusSpec,
): boolean {
  return sha256.startsWith(digestOfGroup(group));
}

/**
 * Points to the full status. Errors of the API server are not repeated: they may quote a secret.
 */
export function detailsOf({ metadata }: ManifestGroup): string {
  return `see "${sh`batuta ctl get KubernetesManifestGroupStatus ${metadata.id} -o yaml`}"`;
}

/** The failure of the last sync; `undefined` if it succeeded. */
export function failureOfGroup(
  group: ManifestGroup,
  { error, objects }: KubernetesManifestGroupStatusSpec,
): string | undefined {
  if (error !== "") return error;
  const hook = objects.find(({ state }) => state === "failed");
  if (hook !== undefined) {
    return `the Helm hook ${formatObjectName(hook)} has failed: ${detailsOf(group)}`;
  }
  const refused = objects.filter((item) => item.error !== "").map(formatObjectName);
  return refused.length === 0
    ? undefined
    : `the cluster refuses ${listedNames(refused)}: ${detailsOf(group)}`;
}
