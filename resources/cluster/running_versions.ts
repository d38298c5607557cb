// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the versions of a cluster for lists, in the CLI and the web UI. @module */

import type { ClusterStatusSpec } from "../../proto/gen/omni/specs_pb.ts";

/** A version, or "1.12.11 → 1.13.9" until the upgrade to `target` has ended. */
export function describeVersion(running: string, target: string): string {
  return running === "" || running === target ? target : `${running} → ${target}`;
}

/** The Talos and Kubernetes versions of a cluster; see {@linkcode describeVersion}. */
export function describeVersions(spec: ClusterStatusSpec): { talos: string; kubernetes: string } {
  return {
    talos: describeVersion(spec.runningTalosVersion, spec.talosVersion),
    kubernetes: describeVersion(spec.runningKubernetesVersion, spec.kubernetesVersion),
  };
}
