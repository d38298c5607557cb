// SPDX-License-Identifier: AGPL-3.0-or-later

/** Resolves the desired version of each Kubernetes component on a machine. @module */

import { create } from "@bufbuild/protobuf";
import { type Found, partitioned } from "../../../lib/cosi/inputs.ts";
import type { Desired } from "../../../lib/cosi/plan.ts";
import {
  type ComponentVersions,
  ComponentVersionsSchema,
} from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { KubernetesRolloutSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { desiredVersion, KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { type Component, COMPONENTS } from "../../../talos/config/kubernetes_components.ts";

/** The rollout of a machine's cluster. A step wakes only its own machine. */
export const ROLLOUT_VERSIONS = partitioned(KubernetesRollout, LABEL_CLUSTER, (spec) => ({
  shared: spec &&
    [spec.knownVersions, COMPONENTS.map((each) => spec.components[each]?.version ?? spec.version)],
  own: Object.entries(spec?.components ?? {}).flatMap(([component, { machines }]) =>
    Object.entries(machines).map(([id, version]) => [id, `${component} ${version}`] as const)
  ),
}));

/** The components whose version is part of a machine's configuration. */
export function componentsOf(isControlPlane: boolean): readonly Component[] {
  return isControlPlane ? COMPONENTS : ["kubelet"];
}

/** The versions of a machine's components; none before the first upgrade. */
export function desiredComponents(
  rollout: KubernetesRolloutSpec,
  machine: string,
  isControlPlane: boolean,
): ComponentVersions | undefined {
  if (rollout.knownVersions.length === 0) return undefined;
  const versions = componentsOf(isControlPlane).map((
    each,
  ) => [each, desiredVersion(rollout, each, machine)]);
  return create(ComponentVersionsSchema, {
    versions: Object.fromEntries(versions),
    known: rollout.knownVersions,
  });
}

/** The Kubernetes versions of a ClusterMachine. They follow the rollout, not the Cluster's spec. */
export function kubernetesOfMachine(
  machine: string,
  isControlPlane: boolean,
  wanted: string,
  { rollout, current }: {
    readonly rollout?: Found<typeof KubernetesRollout>;
    readonly current: Found<typeof ClusterMachine>;
  },
): Desired<typeof ClusterMachine> {
  const components = rollout
    ? desiredComponents(rollout.spec, machine, isControlPlane)
    : current?.spec.components;
  return {
    spec: {
      kubernetesVersion: rollout
        ? desiredVersion(rollout.spec, "kubelet", machine)
        : current?.spec.kubernetesVersion ?? wanted,
      components,
    },
  };
}
