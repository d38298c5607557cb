// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the versions of a cluster for lists, in the CLI and the web UI. @module */

import type { ClusterSpec, ClusterStatusSpec } from "../../proto/gen/omni/specs_pb.ts";

/** A version, or "1.12.11 → 1.13.9" until the upgrade to `target` has ended. */
export function describeVersion(running: string, target: string): string {
  return running === "" || running === target ? target : `${running} → ${target}`;
}

/** The Talos and Kubernetes versions of a cluster. Its status can lag behind `wanted`. */
export function describeVersions(
  wanted: Pick<ClusterSpec, "talosVersion" | "kubernetesVersion">,
  status: ClusterStatusSpec | undefined,
): { readonly talos: string; readonly kubernetes: string } {
  return {
    talos: describeVersion(status?.runningTalosVersion ?? "", wanted.talosVersion),
    kubernetes: describeVersion(status?.runningKubernetesVersion ?? "", wanted.kubernetesVersion),
  };
}
