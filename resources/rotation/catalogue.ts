// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../cosi/resource.ts";
import { ClusterSecretsRotationStatus } from "./cluster_secrets_rotation_status.ts";
import { PodRestartStatus } from "./pod_restart_status.ts";
import { RotateKubernetesCA } from "./rotate_kubernetes_ca.ts";
import { RotateTalosCA } from "./rotate_talos_ca.ts";
import { SecretRotation } from "./secret_rotation.ts";

/** The resource types of CA rotations. */
export const ROTATION_TYPES: readonly ResourceType[] = [
  ClusterSecretsRotationStatus,
  PodRestartStatus,
  RotateKubernetesCA,
  RotateTalosCA,
  SecretRotation,
];
