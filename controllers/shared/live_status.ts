// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * An input that gives a machine's current Talos status.
 *
 * Events can be lost and cached resources can be stale. So the status counts only while the
 * server has a connected session with the machine's current boot.
 *
 * @module
 */

import { derived, first, many, one } from "../../lib/cosi/inputs.ts";
import type { SpecOf } from "../../lib/cosi/resource.ts";
import { LABEL_CACHED_MACHINE } from "../../resources/labels.ts";
import { TalosMachineStatus } from "../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { BOOT } from "./talos_target.ts";

/** The machine's stage and readiness; absent without a session with this boot. */
export type LiveStatus = SpecOf<typeof TalosMachineStatus>;

/** The live status of the machine with the primary's ID. */
export const LIVE_STATUS = derived({
  session: one(TalosSessionStatus),
  copy: first(many(TalosMachineStatus, LABEL_CACHED_MACHINE)),
  boot: BOOT,
}, ({ session, copy, boot }): LiveStatus | undefined => {
  const isLive = session?.spec.connected === true &&
    session.spec.boot === boot;
  return isLive ? copy?.spec : undefined;
});
