// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates and computes the expiration of a MachineReadmission, which lets a machine rejoin
 * without its node token.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import type { MachineReadmissionSpec } from "../../proto/gen/batuta/join_pb.ts";
import { defineRules, onWrite } from "../rules.ts";
import { MachineReadmission } from "./admission.ts";

/** Default duration of a readmission. @limit Machines */
export const READMISSION_MS = 3_600_000;

/** Seven days. Until it expires, any machine can claim the UUID, so the lifetime is limited. */
const MAX_SECONDS = 604_800n;

/** When a readmission expires, in Unix ms, counted from its creation time on the server. */
export function readmissionEndMs(
  { metadata: { created }, spec: { validFor } }: {
    readonly metadata: Pick<Metadata, "created">;
    readonly spec: Pick<MachineReadmissionSpec, "validFor">;
  },
): number {
  const holdsMs = validFor === undefined ? READMISSION_MS : Number(validFor.seconds) * 1000;
  return Number(created?.seconds ?? 0n) * 1000 + holdsMs;
}

/** Rules of a MachineReadmission. */
export const machineReadmissionRules = defineRules({
  type: MachineReadmission,
  form: [onWrite(({ spec: { validFor } }, refuse) => {
    if (validFor === undefined) return;
    if (validFor.seconds >= 1n && validFor.seconds <= MAX_SECONDS) return;
    refuse("spec.validFor", "must be between 1 second and 7 days", `${validFor.seconds}s`);
  })],
});
