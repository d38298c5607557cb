// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the progress of a CA rotation, without keys. Clients expect a status for every cluster.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one } from "../../../lib/cosi/inputs.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  ClusterSecretsRotationStatus,
  SecretRotation,
} from "../../../resources/rotation/rotation.ts";
import { rotationOf, stepsOf } from "../../shared/rotation_steps.ts";

export function clusterSecretsRotationStatusController(): Controller {
  return defineController({
    name: "rotation.ClusterSecretsRotationStatusController",
    primary: Cluster,
    inputs: { stored: one(SecretRotation) },
    output: ClusterSecretsRotationStatus,
    keepsPrimary: false,
    plan: ({ metadata }, { stored }) => {
      const labels = { [LABEL_CLUSTER]: metadata.id };
      const step = stored?.spec.blockers ?? "";
      const rotation = rotationOf(stored);
      if (stored === undefined || rotation === undefined) {
        return {
          kind: "write",
          labels,
          spec: {
            status: step && "a rotation waits to begin",
            step,
            error: stored?.spec.refusal ?? "",
          },
        };
      }
      const total = stepsOf(rotation.authority).length;
      const number = total - stepsOf(rotation.authority, rotation.step).length;
      const status = `${rotation.authority === "os" ? "Talos" : "Kubernetes"} CA, step ` +
        `${number} of ${total}, ${rotation.step.words}`;
      const { phase, component } = stored.spec;
      return { kind: "write", labels, spec: { phase, component, status, step } };
    },
  });
}
