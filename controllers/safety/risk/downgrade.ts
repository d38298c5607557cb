// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds a desired Talos or Kubernetes version that is lower than the running one. The commands that
 * ask for a downgrade or a rollback acknowledge this risk themselves, unless it undoes the upgrade of
 * another tool.
 *
 * @module
 */

import { isLowerVersion } from "../../../lib/lang/version.ts";
import type { KubernetesRolloutSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import type { TalosUpgradeStatusSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { Image } from "../../config/image/system_image.ts";
import { type Risk, riskIdOf } from "../risk_decision.ts";
import { externalUpgradeRisk } from "../config_risk/external_upgrade.ts";

type Product = "Talos" | "Kubernetes";

/** The risk of a lower version. */
export function downgrade(product: Product, running: string, wanted: string): Risk {
  return {
    reason: RiskReason.UnrequestedDowngrade(
      `this is a downgrade of ${product} from ${running} to ${wanted}`,
    ),
    advice: `set the version to ${running} in the template or the Cluster`,
    isCertain: false,
    change: `${product} ${wanted}`,
  };
}

/** The ID of the risk that a user acknowledges by asking for this version. */
export function requestedDowngradeId(cluster: string, product: Product, wanted: string): string {
  return riskIdOf(cluster, downgrade(product, "", wanted));
}

/** The risk of installing an image on a machine that another tool has upgraded. */
export function findExternalTalosDowngrade(
  { externalVersion }: MachineUpgradeSpec,
  wanted: Pick<Image, "talos">,
): Risk[] {
  return isLowerVersion(wanted.talos, externalVersion)
    ? [externalUpgradeRisk("Talos", externalVersion, wanted.talos)]
    : [];
}

/**
 * The risk of a machine that runs, or is getting, a newer Talos than its cluster specifies.
 *
 * @param status Names the versions that the cluster had. A machine that has joined with another one
 * gets the cluster's version, as its user has asked.
 */
export function findTalosDowngrade(
  record: MachineUpgradeSpec,
  wanted: Pick<Image, "version" | "talos">,
  status: TalosUpgradeStatusSpec | undefined,
): Risk[] {
  const external = findExternalTalosDowngrade(record, wanted);
  if (external.length > 0) return external;
  const { installed, target, step, rounds, joinedVersion } = record;
  if (installed === undefined) return [];
  const had = [status?.lastUpgradeVersion, status?.currentUpgradeVersion];
  // A round is counted only at its end, and until then the target stands for it.
  const isOfCluster = installed.version !== joinedVersion &&
    (rounds > 0 || had.includes(installed.version));
  const newer = [isOfCluster ? installed : undefined, step === Step.NONE ? undefined : target]
    .find((image) => image !== undefined && isLowerVersion(wanted.talos, image.talos));
  return newer === undefined ? [] : [downgrade("Talos", newer.version, wanted.version)];
}

/** The risk of a cluster in which a Kubernetes component is newer than the cluster specifies. */
export function findKubernetesDowngrade(
  { version, components }: KubernetesRolloutSpec,
  wanted: string,
): Risk[] {
  const told = Object.values(components)
    .flatMap((each) => [each.version, ...Object.values(each.machines)]);
  const newer = [version, ...told].find((each) => isLowerVersion(wanted, each));
  return newer === undefined ? [] : [downgrade("Kubernetes", newer, wanted)];
}
