// SPDX-License-Identifier: AGPL-3.0-or-later

/** The controllers of the automatic rollback, for a simulated cluster without logs and history. @module */

import type { InstallImageSource } from "../../../controllers/config/install/install_image.ts";
import type { HealthPorts } from "../../../controllers/rollout/gate/gate.ts";
import { rolloutWatchController } from "../../../controllers/rollout/observer/rollout_watch.ts";
import { appliedPatchesController } from "../../../controllers/rollout/rollback/applied_patches.ts";
import { configRollbackController } from "../../../controllers/rollout/rollback/config_rollback.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";

/** Without the controller of HealthGateFailures, so that only the watch can cause a rollback. */
export function rollbackControllers(
  ports: HealthPorts & { readonly installImages: InstallImageSource },
): Controller[] {
  return [
    appliedPatchesController(ports.installImages),
    rolloutWatchController({ ...ports, history: { list: () => [] }, patchText: () => "" }),
    configRollbackController({ ...ports, kubernetes: { listPods: () => Promise.resolve([]) } }),
  ];
}
