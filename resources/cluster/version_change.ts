// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks whether a cluster with machines can change its Talos or Kubernetes version now. A rollback
 * to the last version that all machines ran is always allowed.
 *
 * @module
 */

import type { Resource } from "../../lib/cosi/resource.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../proto/gen/batuta/upgrade_pb.ts";
import type { ClusterSpec } from "../../proto/gen/omni/specs_pb.ts";
import { isKubernetesUpgrading, KubernetesRollout } from "../kubernetes/upgrade.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../labels.ts";
import { MachineUpgrade } from "../machine/machine_upgrade.ts";
import { ClusterSecretsRotationStatus } from "../rotation/rotation.ts";
import type { RuleContext } from "../rules.ts";
import {
  talosOf,
  whyNoKubernetesOn,
  whyNoKubernetesStep,
  whyNoTalosStep,
} from "../talos/compatibility.ts";
import {
  isTalosUpgrading,
  OfferedTalosVersion,
  TalosUpgradeStatus,
} from "../talos/talos_version.ts";
import type { Cluster } from "./cluster.ts";

/** Read access to the resources that the checks need. */
export type VersionContext = Pick<RuleContext, "find" | "list">;

/**
 * The Talos version inside an offered image. For a version that is not offered, the version itself.
 */
function talosIn(version: string, context: VersionContext): string {
  const offered = context.find(OfferedTalosVersion, version);
  return offered === undefined ? version : talosOf(offered);
}

/** All reasons that prevent a change of the cluster's Talos version now. */
export function whyNoTalosChange(
  cluster: Resource<typeof Cluster>,
  version: string,
  context: VersionContext,
): string[] {
  const { metadata: { id }, spec } = cluster;
  const last = context.find(TalosUpgradeStatus, id)?.spec.lastUpgradeVersion ?? spec.talosVersion;
  if (last === version) return [];
  const talos = talosIn(version, context);
  const labels = { [LABEL_CLUSTER]: id };
  const machines = context.list(MachineUpgrade, labels).filter(({ spec }) =>
    spec.standing !== UpgradeState.NEW
  );
  const controlPlanes = machines.filter(({ metadata }) =>
    LABEL_CONTROL_PLANE_ROLE in metadata.labels
  );
  const isKubernetesMoving = isKubernetesUpgrading(context.find(KubernetesRollout, id)?.spec);
  const running = new Set(machines.map(({ spec }) => spec.installed?.talos ?? ""));
  return [
    ...[...running].map((host) => whyNoTalosStep(host, talos)),
    whyNoRollback(talosIn(last, context), talos),
    // If both versions change, Talos is upgraded first.
    whyNoKubernetesOn(talos, spec.kubernetesVersion),
    context.find(ClusterSecretsRotationStatus, id)?.spec.phase
      ? "the CA rotation must finish first"
      : undefined,
    isKubernetesMoving
      ? "the upgrade of Kubernetes must finish or be rolled back first"
      : undefined,
    controlPlanes.length === 2 ? TWO_CONTROL_PLANES : undefined,
  ].filter((reason) => reason !== undefined);
}

/** Talos can upgrade by two minor versions, but roll back by only one. */
function whyNoRollback(from: string, to: string): string | undefined {
  if (whyNoTalosStep(from, to) !== undefined || whyNoTalosStep(to, from) === undefined) {
    return undefined;
  }
  return `a rollback from ${to} to ${from} would be impossible: upgrade to 1.${
    talosMinor(from) + 1
  } first`;
}

/** The reason why a cluster with two etcd members cannot be upgraded. */
export const TWO_CONTROL_PLANES =
  "with two control planes etcd has no quorum while either is upgraded: add or remove a control plane";

/** All reasons that prevent a change of the cluster's Kubernetes version now. */
export function whyNoKubernetesChange(
  cluster: Resource<typeof Cluster>,
  { talosVersion, kubernetesVersion }: ClusterSpec,
  context: VersionContext,
): string[] {
  const { metadata: { id }, spec } = cluster;
  const last = context.find(KubernetesRollout, id)?.spec.version ?? spec.kubernetesVersion;
  if (kubernetesVersion === last) return [];
  const isTalosFirst = talosVersion !== spec.talosVersion ||
    isTalosUpgrading(cluster, context.find(TalosUpgradeStatus, id));
  const staying = context.list(MachineUpgrade, { [LABEL_CLUSTER]: id })
    .filter(({ spec }) => !isTalosFirst && spec.standing !== UpgradeState.LOCKED)
    .map(({ spec }) => spec.installed?.talos ?? "");
  return [
    whyNoKubernetesStep(last, kubernetesVersion),
    ...[...new Set([talosIn(talosVersion, context), ...staying])].map((talos) =>
      whyNoKubernetesOn(talos, kubernetesVersion)
    ),
  ].filter((reason) => reason !== undefined);
}
