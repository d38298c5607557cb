// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The KubernetesRollout resource, which tracks each machine's component versions during a
 * Kubernetes upgrade.
 *
 * @module
 */

import { defineResource } from "../../cosi/resource.ts";
import {
  type KubernetesRolloutSpec,
  type KubernetesRolloutSpec_Step as Step,
  KubernetesRolloutSpecSchema,
} from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import { OF_CLUSTER } from "../permissions.ts";

/** The Kubernetes component versions to configure on each machine; the ID is the cluster's name. */
export const KubernetesRollout = defineResource({
  type: "KubernetesRollouts.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesRolloutSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The desired version of one component on one machine. */
export function desiredVersion(
  { components, version }: KubernetesRolloutSpec,
  component: string,
  machine: string,
): string {
  return components[component]?.machines[machine] ?? components[component]?.version ?? version;
}

/** The components that a step changes. */
export function componentsOfStep({ component, furtherComponents }: Step): string[] {
  return [component, ...furtherComponents];
}

/** Whether any machine has been assigned the target version. */
export function hasBegun({ components, target }: KubernetesRolloutSpec): boolean {
  return Object.values(components).some(({ machines, version }) =>
    [version, ...Object.values(machines)].includes(target)
  );
}

/** Whether an upgrade has started, so that other operations must wait. Also true between steps. */
export function isKubernetesUpgrading(rollout: KubernetesRolloutSpec | undefined): boolean {
  if (rollout === undefined) return false;
  return rollout.step !== undefined || rollout.version !== rollout.target && hasBegun(rollout);
}
