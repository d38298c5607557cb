// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stands in for the pod restarts in tests whose clusters have no pods. @module */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { PodRestartStatusSpec_Phase as Phase } from "../../../proto/gen/batuta/rotation_pb.ts";
import { PodRestartStatus, SecretRotation } from "../../../resources/rotation/rotation.ts";

/** Reports the restarts of every rotation as done. */
export function withoutPods(): Controller {
  return defineController({
    name: "rotation.PodRestartStatusController",
    primary: SecretRotation,
    inputs: {},
    output: PodRestartStatus,
    keepsPrimary: false,
    plan: ({ spec }) => ({
      kind: "write",
      spec: { rotation: spec.started.k8s?.request ?? "", phase: Phase.DONE },
    }),
  });
}
