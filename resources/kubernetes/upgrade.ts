// SPDX-License-Identifier: AGPL-3.0-or-later

/** Kubernetes versions, and the progress of an upgrade. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ImagePullRequestSpecSchema,
  ImagePullStatusSpecSchema,
  KubernetesUpgradeStatusSpecSchema,
  KubernetesVersionSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_EVERYBODY, IN_CLUSTER, OF_CLUSTER } from "../permissions.ts";
import {
  type KubernetesRolloutSpec,
  type KubernetesRolloutSpec_Step as Step,
  KubernetesRolloutSpecSchema,
} from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";

/** A Kubernetes version that the server offers; the ID is the version. */
export const KubernetesVersion = defineResource({
  type: "KubernetesVersions.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesVersionSpecSchema,
  writer: "server/seed/versions.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
});

// The KubernetesRollout resource, which tracks each machine's component versions during a
// Kubernetes upgrade.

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

/** The machines of a step: one control plane, or workers. Some may still wait for a rollout slot. */
export function machinesOfStep(step: Step | undefined): string[] {
  return step === undefined ? [] : [step.machine, ...step.furtherMachines];
}

/** The step for only some of its machines; `undefined` if none is left. */
export function narrowStep(step: Step, keeps: (machine: string) => boolean): Step | undefined {
  const [machine, ...furtherMachines] = machinesOfStep(step).filter(keeps);
  return machine === undefined ? undefined : { ...step, machine, furtherMachines };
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

/** The progress of a Kubernetes upgrade; the ID is the cluster's name. */
export const KubernetesUpgradeStatus = defineResource({
  type: "KubernetesUpgradeStatuses.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesUpgradeStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The images to pull before a Kubernetes upgrade; the ID is the cluster's name. */
export const ImagePullRequest = defineResource({
  type: "ImagePullRequests.omni.sidero.dev",
  namespace: "default",
  schema: ImagePullRequestSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
});

/** The progress of image pulls before a Kubernetes upgrade; the ID is the cluster's name. */
export const ImagePullStatus = defineResource({
  type: "ImagePullStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ImagePullStatusSpecSchema,
  writer: "controller",
  permissions: IN_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "Processed", jsonPath: "{.processedcount}" },
      { name: "Total", jsonPath: "{.totalcount}" },
      { name: "Last Node", jsonPath: "{.lastprocessednode}" },
      { name: "Last Image", jsonPath: "{.lastprocessedimage}" },
      { name: "Last Error", jsonPath: "{.lastprocessederror}" },
      { name: "Request Version", jsonPath: "{.requestversion}" },
    ],
  },
});
