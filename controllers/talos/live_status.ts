// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What a machine says of itself at this moment.
 *
 * Events may be lost and copies may be old. Only a session that stands, with the boot that the
 * machine is in, tells what is.
 *
 * @module
 */

import { derived, first, many, one } from "../../cosi/inputs.ts";
import type { SpecOf } from "../../cosi/resource.ts";
import { ANNOTATION_SESSION_BOOT, LABEL_MIRROR_MACHINE } from "../../resources/labels.ts";
import { TalosMachineStatus } from "../../resources/mirror/machine_status.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session_status.ts";
import { BOOT } from "./target.ts";

/** The machine's stage and readiness; absent without a session with this boot. */
export type LiveStatus = SpecOf<typeof TalosMachineStatus>;

/** What the machine with the primary's ID says in its present boot. */
export const LIVE_STATUS = derived({
  session: one(TalosSessionStatus),
  copy: first(many(TalosMachineStatus, LABEL_MIRROR_MACHINE)),
  boot: BOOT,
}, ({ session, copy, boot }): LiveStatus | undefined => {
  const isLive = session?.spec.connected === true &&
    session.metadata.annotations[ANNOTATION_SESSION_BOOT] === boot;
  return isLive ? copy?.spec : undefined;
});
