// SPDX-License-Identifier: AGPL-3.0-or-later

/** Refuses a CA rotation on a version of Talos whose handling of CAs is not known. @module */

import { sh } from "../../lib/base/shell.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { ClusterMachineConfigStatus } from "../config/machine_config.ts";
import { isUnknownTalos } from "../talos/minors.ts";

/** Completes a sentence about the cluster; `undefined` if all its versions of Talos are known. */
export function whyNoRotation(
  cluster: Resource<typeof Cluster>,
  machines: readonly Resource<typeof ClusterMachineConfigStatus>[],
): string | undefined {
  const version = [...machines, cluster].map(({ spec }) => spec.talosVersion).find(isUnknownTalos);
  if (version === undefined) return undefined;
  return `has Talos ${version.replace(/^v/, "")}, which this release of Batuta does not know, ` +
    "and a CA rotation that stops halfway can lock everyone out; upgrade Batuta, or run " +
    `"${sh`batuta ctl cluster export ${cluster.metadata.id} --to DIRECTORY --detach`}", ` +
    'then "talosctl rotate-ca", and adopt the cluster again';
}
