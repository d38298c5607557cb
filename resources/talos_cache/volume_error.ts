// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells a failed volume from one that is working, starting or optional. @module */

import type { VolumeStatusSpec } from "../../proto/gen/talos/resource/block_pb.ts";
import { BlockVolumePhase as Phase } from "../../proto/gen/talos/resource/enums_pb.ts";

/** The IDs of ExistingVolumeConfigs. Other volumes, such as the image cache, may well be missing. */
const EXISTING = /^e-/;

/** Why Talos cannot use a volume; `undefined` if it has not failed. */
export function volumeErrorOf(
  id: string,
  { phase, errorMessage }: Pick<VolumeStatusSpec, "phase" | "errorMessage">,
): string | undefined {
  if (phase === Phase.VOLUME_PHASE_FAILED) return errorMessage || "it has failed";
  return phase === Phase.VOLUME_PHASE_MISSING && EXISTING.test(id) ? "no disk has it" : undefined;
}
