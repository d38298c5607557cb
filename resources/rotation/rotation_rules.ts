// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates requests to rotate a cluster's Talos CA or Kubernetes CA. @module */

import type { DescMessage } from "@bufbuild/protobuf";
import { SecretRotationSpec_Phase as Phase } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../cluster/cluster.ts";
import { ClusterConfigVersion } from "../cluster/cluster_identity.ts";
import { ClusterMachineConfigStatus } from "../config/machine_config.ts";
import { ANNOTATION_CLUSTER_LOCKED, LABEL_CLUSTER } from "../labels.ts";
import { defineRules, onWrite, type Rule } from "../rules.ts";
import { ClusterSecretsRotationStatus, RotateKubernetesCA, RotateTalosCA } from "./rotation.ts";
import { whyNoRotation } from "./unknown_talos.ts";

const checkCluster: Rule<DescMessage> = ({ metadata: { id } }, refuse, context) => {
  const cluster = context.find(Cluster, id);
  const status = context.find(ClusterSecretsRotationStatus, id);
  if (cluster?.metadata.phase !== "running" || status === undefined) {
    return refuse("metadata.id", "must name a cluster that exists and is not being removed", id);
  }
  if (Object.hasOwn(cluster.metadata.annotations, ANNOTATION_CLUSTER_LOCKED)) {
    refuse("the cluster", `is locked by the annotation ${ANNOTATION_CLUSTER_LOCKED}`);
  }
  if (status.spec.phase !== Phase.OK) {
    refuse(
      "the cluster",
      `has a CA rotation in progress, which must finish first (${status.spec.status})`,
    );
  }
  const machines = context.list(ClusterMachineConfigStatus, { [LABEL_CLUSTER]: id });
  const unknown = whyNoRotation(cluster, machines);
  if (unknown !== undefined) refuse("the cluster", unknown);
  const contract = context.find(ClusterConfigVersion, id)?.spec.version ?? "";
  if (/^v?1\.[0-6]\b/.test(contract)) {
    refuse(
      "the cluster",
      "must have been created with Talos 1.7 or newer, or have its version contract raised",
      contract,
    );
  }
};

/** Rules of a RotateTalosCA and a RotateKubernetesCA. */
export const rotationRules = [RotateTalosCA, RotateKubernetesCA].map((type) =>
  defineRules<DescMessage>({ type, form: [], meaning: [onWrite(checkCluster)] })
);
