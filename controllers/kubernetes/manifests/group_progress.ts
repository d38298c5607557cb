// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the progress of a manifest group without values that a Reader must not see. @module */

import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { formatObjectName } from "../../../lib/lang/yaml/manifests.ts";
import type { KubernetesManifestGroupStatusSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import type { ManifestGroup } from "../../../resources/kubernetes/manifests.ts";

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

/** Names the objects that other tools have taken over; `undefined` if there are none. */
export function describeReleased(
  released: Readonly<Record<string, string>> = {},
): string | undefined {
  const names = Object.entries(released).map(([name, manager]) => `${name} (${manager})`);
  return names.length === 0 ? undefined : listedNames(names);
}
