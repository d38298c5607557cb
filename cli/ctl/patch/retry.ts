// SPDX-License-Identifier: AGPL-3.0-or-later

/** Retries the config patches that were rolled back. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import {
  ConfigRollback,
  heldPatches,
  listRollbacks,
} from "../../../resources/config/config_rollback.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { writeOutput } from "../../output_write.ts";
import { getCluster } from "../cluster/list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { updateMaintenance } from "../maintenance/change.ts";

/** Runs `batuta ctl patch retry`. */
export async function runPatchRetry(
  name: string | undefined,
  options: ConnectOptions,
): Promise<void> {
  await withState(options, async (state) => {
    const cluster = await getCluster(state, name);
    const rollbacks = await findResources(
      state,
      ConfigRollback,
      selectionOf({ [LABEL_CLUSTER]: cluster }),
    );
    const patches = new Set(
      rollbacks.flatMap(({ spec }) => listRollbacks(spec).flatMap(heldPatches)),
    );
    if (patches.size === 0) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot retry: no config patch of cluster "${cluster}" was rolled back; ` +
          `"${sh`batuta ctl explain cluster ${cluster}`}" shows why a change waits`,
      );
    }
    await updateMaintenance(
      state,
      cluster,
      (fields) => ({ ...fields, patchAttempt: fields.patchAttempt + 1 }),
    );
    writeOutput(
      `Retrying ${
        [...patches].map((id) => JSON.stringify(id)).join(", ")
      } in cluster "${cluster}"\n`,
    );
  });
}
