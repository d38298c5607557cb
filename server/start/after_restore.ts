// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Detects that the state was restored from a backup, and starts the checks of its clusters.
 *
 * @module
 */

import { existsSync } from "node:fs";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  hasLostWrites,
  readRestoreNotes,
  restoreMarkerOf,
} from "../../lib/cosi/store/restore_marker.ts";
import {
  beginRestoreChecks,
  hasOlderRestoreCheck,
  restoreCheckReconciler,
} from "../restore/restore_checks.ts";
import { applyRevocations } from "../restore/revocations.ts";
import { type Context, startReconcilers, untilStored } from "./context.ts";
import { stateFileOf } from "./store.ts";
import type { RestoreCheckOptions } from "../restore/read_back.ts";

/** Whether "batuta state restore" has left work for this start. */
export function hasRestoreMarker({ config }: Context): boolean {
  const file = stateFileOf(config);
  return file !== undefined && existsSync(restoreMarkerOf(file.path));
}

/** Must finish before the server admits a machine or a client. */
export async function keepRevocations({ config }: Context, state: StateCore): Promise<void> {
  const file = stateFileOf(config);
  const notes = file === undefined ? [] : readRestoreNotes(file.path);
  if (notes.length > 0) await applyRevocations(state, notes.map((note) => JSON.parse(note)));
}

/**
 * Must finish before the controllers start. Checks that an earlier run began are continued.
 *
 * @param isRestored Set by the operator after a restore without "batuta state restore".
 */
export async function checkRestoredState(
  context: Context,
  state: StateCore,
  { talos, kubernetes }: Pick<RestoreCheckOptions, "talos" | "kubernetes">,
  isRestored: boolean,
): Promise<void> {
  const { config, clock, log } = context;
  const file = stateFileOf(config);
  const marker = file && restoreMarkerOf(file.path);
  const isMarked = marker !== undefined && existsSync(marker);
  if (isRestored || isMarked || hasOlderRestoreCheck(state)) {
    log.warn("state was restored", {
      reason:
        "each cluster is paused until the server has checked its machines against the restored state",
    });
    if (isRestored && !isMarked || file && hasLostWrites(file.path)) {
      log.warn("revocations after the backup are unknown", {
        reason: "revoke again the machines, join tokens, keys and accounts that were revoked " +
          "or deleted after the backup",
      });
    }
    await untilStored(context, state, () => beginRestoreChecks(state, clock.nowMs()));
    if (isMarked) await Deno.remove(marker);
  }
  startReconcilers(
    context,
    state,
    restoreCheckReconciler({ state, talos, kubernetes, clock, log }),
  );
}
