// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the versions of a cluster, which differ from the requested ones during an upgrade. @module */

import type { ClusterSpec, OngoingTaskSpec } from "../../../proto/gen/omni/specs_pb.ts";

/** Each is `1.13.9`, or `1.12.11 → 1.13.9` while machines still run the first. */
export interface RunningVersions {
  readonly talos: string;
  readonly kubernetes: string;
}

/** Returns the versions of a cluster with these tasks. */
export function runningVersionsOf(
  spec: Pick<ClusterSpec, "talosVersion" | "kubernetesVersion">,
  tasks: readonly { readonly spec: OngoingTaskSpec }[],
): RunningVersions {
  const format = (kind: "talosUpgrade" | "kubernetesUpgrade", target: string): string => {
    // In a rollback, the last version is the target, and the current one is being abandoned.
    const from = tasks.flatMap(({ spec: { details } }) =>
      details.case === kind
        ? [details.value.lastUpgradeVersion, details.value.currentUpgradeVersion]
        : []
    ).find((version) => version !== "" && version !== target);
    return from === undefined ? target : `${from} → ${target}`;
  };
  return {
    talos: format("talosUpgrade", spec.talosVersion),
    kubernetes: format("kubernetesUpgrade", spec.kubernetesVersion),
  };
}
