// SPDX-License-Identifier: AGPL-3.0-or-later

/** The parts of the generator's plan that concern held patches. @module */

import { create } from "@bufbuild/protobuf";
import { describePatchHold, type Patches } from "./held_patches.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import { type Found } from "../../../lib/cosi/inputs.ts";
import { type Write } from "../../../lib/cosi/plan.ts";
import {
  type ConfigOrigin,
  ConfigOriginSchema,
} from "../../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";

type ConfigWrite = Write<typeof ClusterMachineConfig>;

/** The record of a machine's patches wakes no generator, so an undecided one asks again, in ms. */
const UNDECIDED_POLL_MS = 10_000;

/** The fields of a configuration's origin that name the patches which it lacks. */
export function heldOriginOf(
  { hold }: Patches,
): Pick<ConfigOrigin, "heldPatches" | "dependentPatches" | "dependentsSha256"> {
  const { held = [], dependents = [], sha256 = "" } = hold ?? {};
  return {
    heldPatches: [...held],
    dependentPatches: [...dependents],
    dependentsSha256: dependents.length > 0 ? sha256 : "",
  };
}

/** The wait of a valid configuration. */
export function heldWaitOf(
  { hold, isUndecided }: Patches,
): Pick<ConfigWrite, "waiting" | "retryAfterMs"> {
  return {
    ...hold && { waiting: describePatchHold(hold) },
    ...isUndecided && { retryAfterMs: UNDECIDED_POLL_MS },
  };
}

/**
 * If only the hold makes the patches invalid, stores the offending one as a dependent, which the next
 * run leaves out. The configuration stays as it is.
 */
export function planDependents(
  { hold }: Patches,
  current: Found<typeof ClusterMachineConfig>,
  offending: string | undefined,
  generateWith: (patches: readonly string[]) => unknown,
): ConfigWrite | undefined {
  if (hold === undefined || hold.others.length === 0) return undefined;
  try {
    generateWith(hold.desiredTexts);
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    return undefined;
  }
  // The error may show only in a later patch, which has not changed.
  const added = offending !== undefined && hold.others.includes(offending)
    ? [offending]
    : hold.others;
  const origin = {
    ...create(ConfigOriginSchema, current?.spec.origin),
    dependentPatches: [...hold.dependents, ...added],
    dependentsSha256: hold.sha256,
  };
  const spec = { ...create(ClusterMachineConfig.schema, current?.spec), origin };
  return { kind: "write", spec, retryAfterMs: 0 };
}
