// SPDX-License-Identifier: AGPL-3.0-or-later

/** Aggregates the statuses of a cluster's manifest groups into one status. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type FactsOf, many } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { formatObjectName } from "../../../lib/lang/yaml/manifests.ts";
import type { KubernetesManifestGroupStatusSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import {
  ClusterKubernetesManifestsStatusSpec_GroupStatus_Phase as GroupPhase,
  ClusterKubernetesManifestsStatusSpec_ManifestStatus_Phase as Phase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterKubernetesManifestsStatus,
  isDryRun,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { isStatusOf } from "../../shared/group_digest.ts";
import { failureOfGroup } from "./group_progress.ts";

const INPUTS = {
  groups: many(KubernetesManifestGroup, LABEL_CLUSTER),
  statuses: many(KubernetesManifestGroupStatus, LABEL_CLUSTER),
};

const PHASES: Readonly<Record<string, Phase>> = {
  applied: Phase.APPLIED,
  deleting: Phase.DELETING,
};

export function manifestsStatusController(): Controller {
  return defineController({
    name: "kubernetes.ManifestsStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterKubernetesManifestsStatus,
    keepsPrimary: false,
    plan: planManifestsStatus,
  });
}

function planManifestsStatus(
  { metadata: { id } }: Resource<typeof Cluster>,
  { groups, statuses }: FactsOf<typeof INPUTS>,
): Plan<typeof ClusterKubernetesManifestsStatus> {
  const pairs = groups.map((group) => ({
    group,
    status: statuses.find(({ metadata }) => metadata.id === group.metadata.id)?.spec,
  }));
  const objects = pairs.flatMap(({ status }) => status?.objects ?? []);
  return {
    kind: "write",
    labels: { [LABEL_CLUSTER]: id },
    spec: {
      total: objects.length,
      outOfSync: objects.filter(({ state }) => state !== "applied").length,
      lastError:
        pairs.map(({ group, status }) => status && failureOfGroup(group, status)).find((text) =>
          text
        ) ?? "",
      groups: Object.fromEntries(pairs.map(({ group, status }) => [group.metadata.id, {
        phase: phaseOf(group, status),
        mode: group.spec.mode,
        manifests: Object.fromEntries((status?.objects ?? []).map((item) => {
          const { group, kind, namespace, name, state } = item;
          return [`${group && `${group}/`}${formatObjectName(item)}`, {
            group,
            kind,
            namespace,
            name,
            phase: PHASES[state] ?? Phase.PENDING,
          }];
        })),
      }])),
    },
  };
}

function phaseOf(
  group: ManifestGroup,
  status: KubernetesManifestGroupStatusSpec | undefined,
): GroupPhase {
  if (group.metadata.phase !== "running") return GroupPhase.DELETING;
  if (status === undefined || !isStatusOf(group, status)) return GroupPhase.PENDING;
  if (status.error === "" && status.objects.every(({ state }) => state === "applied")) {
    return GroupPhase.APPLIED;
  }
  return isDryRun(group) ? GroupPhase.PENDING : GroupPhase.PROGRESSING;
}
