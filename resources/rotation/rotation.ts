// SPDX-License-Identifier: AGPL-3.0-or-later

/** The rotation of a CA: its requests, secrets and statuses. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterSecretsRotationStatusSpecSchema,
  RotateKubernetesCASpecSchema,
  RotateTalosCASpecSchema,
  SecretRotationSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { OF_CLUSTER } from "../permissions.ts";
import { PodRestartStatusSpecSchema } from "../../proto/gen/batuta/rotation_pb.ts";

/** Requests a rotation of the Talos CA; the ID is the cluster's name. */
export const RotateTalosCA = defineResource({
  type: "RotateTalosCAs.omni.sidero.dev",
  namespace: "default",
  schema: RotateTalosCASpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(RotateTalosCASpecSchema, {
    reader: readBy("rotation.SecretRotationController"),
    fields: {},
  }),
});

/** Requests a rotation of the Kubernetes CA; the ID is the cluster's name. */
export const RotateKubernetesCA = defineResource({
  type: "RotateKubernetesCAs.omni.sidero.dev",
  namespace: "default",
  schema: RotateKubernetesCASpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(RotateKubernetesCASpecSchema, {
    reader: readBy("rotation.SecretRotationController"),
    fields: {},
  }),
});

/** The state of a CA rotation, including the previous secrets; the ID is the cluster's name. */
export const SecretRotation = defineResource({
  type: "SecretRotations.omni.sidero.dev",
  namespace: "default",
  schema: SecretRotationSpecSchema,
  writer: "controller",
  access: "hidden",
});

/** The progress of a CA rotation; the ID is the cluster's name. */
export const ClusterSecretsRotationStatus = defineResource({
  type: "ClusterSecretsRotationStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterSecretsRotationStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/**
 * The system pods that the last Kubernetes CA rotation restarts, and the other pods that predate it;
 * the ID is the cluster's name.
 */
export const PodRestartStatus = defineResource({
  type: "PodRestartStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: PodRestartStatusSpecSchema,
  writer: "controller",
  permissions: { ...OF_CLUSTER, read: "Operator" },
  access: "readOnly",
});
