// SPDX-License-Identifier: AGPL-3.0-or-later

import type { ResourceType } from "../../lib/cosi/resource.ts";
import {
  ClusterSecretsRotationStatus,
  PodRestartStatus,
  RotateKubernetesCA,
  RotateTalosCA,
  SecretRotation,
} from "./rotation.ts";

/** The resource types of CA rotations. */
export const ROTATION_TYPES: readonly ResourceType[] = [
  ClusterSecretsRotationStatus,
  PodRestartStatus,
  RotateKubernetesCA,
  RotateTalosCA,
  SecretRotation,
];
