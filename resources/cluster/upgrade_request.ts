// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the change to a Cluster resource that starts, retries or aborts an upgrade. @module */

import { CodedError } from "../../base/errors.ts";
import type { LiveView, Resource } from "../../cosi/resource.ts";
import { type Risk, RiskVerdict } from "../../proto/gen/batuta/risk_pb.ts";
import type { ClusterSpec } from "../../proto/gen/omni/specs_pb.ts";
import { KubernetesUpgradeStatus } from "../kubernetes/kubernetes_upgrade_status.ts";
import { MachineUpgrade } from "../machine/machine_upgrade.ts";
import { RiskReason } from "../reasons/risk.ts";
import { TalosUpgradeStatus } from "../talos/talos_upgrade_status.ts";
import type { Cluster } from "./cluster.ts";
import { SETTINGS } from "./settings.ts";

/** The options of `ctl cluster upgrade`. */
export interface UpgradeRequest {
  readonly talos?: string;
  readonly kubernetes?: string;
  readonly abort?: boolean;
  readonly retry?: boolean;
  readonly rebootAnyway?: boolean;
}

/** The spec and annotations of a cluster after the upgrade options are applied. */
export function applyUpgradeRequest(
  { metadata, spec }: Resource<typeof Cluster>,
  view: LiveView,
  request: UpgradeRequest,
  now: Date,
) {
  const choose = (word: string | undefined, last: string | undefined, present: string): string =>
    request.abort ? last || present : word?.trim().replace(/^v/i, "") ?? present;
  const talosVersion = choose(
    request.talos,
    view(TalosUpgradeStatus).get(metadata.id)?.spec.lastUpgradeVersion,
    spec.talosVersion,
  );
  const kubernetesVersion = choose(
    request.kubernetes,
    view(KubernetesUpgradeStatus).get(metadata.id)?.spec.lastUpgradeVersion,
    spec.kubernetesVersion,
  );
  if (
    request.abort && talosVersion === spec.talosVersion &&
    kubernetesVersion === spec.kubernetesVersion
  ) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot abort: cluster "${metadata.id}" has no version upgrade in progress; ` +
        "choose a version with --talos or --kubernetes, or undo the change of its extensions or kernel arguments",
    );
  }
  const annotations = { ...metadata.annotations };
  if (request.retry) annotations[SETTINGS.upgradeAttempt.key] = now.toISOString();
  if (annotations[SETTINGS.rebootAnyway.key] !== "always") {
    if (talosVersion !== spec.talosVersion) delete annotations[SETTINGS.rebootAnyway.key];
    if (request.rebootAnyway) annotations[SETTINGS.rebootAnyway.key] = talosVersion;
  }
  return { spec: { ...spec, talosVersion, kubernetesVersion }, annotations };
}

/** The risks that a request acknowledges by itself, because it asks for that downgrade. */
export function requestedDowngrades(
  risks: readonly Risk[],
  { abort, talos, kubernetes }: UpgradeRequest,
): Risk[] {
  return risks.filter(({ code, verdict, count }) =>
    code === RiskReason.UnrequestedDowngrade.code && verdict !== RiskVerdict.ACKNOWLEDGED &&
    // A downgrade of Talos concerns machines, and one of Kubernetes the whole cluster.
    (abort || (count > 0 ? talos : kubernetes) !== undefined)
  );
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
