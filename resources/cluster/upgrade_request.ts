// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options of an upgrade, and when the Kubernetes pre-checks can refuse it. @module */

import type { LiveView, Resource } from "../../lib/cosi/resource.ts";
import type { ClusterSpec } from "../../proto/gen/omni/specs_pb.ts";
import { KubernetesUpgradeStatus } from "../kubernetes/upgrade.ts";
import { MachineUpgrade } from "../machine/machine_upgrade.ts";
import { TalosUpgradeStatus } from "../talos/talos_version.ts";
import type { Cluster } from "./cluster.ts";

/** The options of `ctl cluster upgrade`. */
export interface UpgradeRequest {
  readonly talos?: string;
  readonly kubernetes?: string;
  readonly abort?: boolean;
  readonly retry?: boolean;
  readonly rebootAnyway?: boolean;
}

/**
 * Whether the Kubernetes pre-checks can block the upgrade. They are only advice if Talos changes
 * too, because they run again after the Talos upgrade.
 */
export function preCheckEnforcement(
  { metadata: { id }, spec }: Resource<typeof Cluster>,
  view: LiveView,
  { kubernetesVersion, talosVersion }: ClusterSpec,
): "none" | "advice" | "binding" {
  const known = [
    spec.kubernetesVersion,
    view(KubernetesUpgradeStatus).get(id)?.spec.lastUpgradeVersion,
  ];
  if (known.includes(kubernetesVersion) || view(MachineUpgrade).size === 0) return "none";
  return talosVersion === view(TalosUpgradeStatus).get(id)?.spec.lastUpgradeVersion
    ? "binding"
    : "advice";
}
