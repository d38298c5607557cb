// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends a configuration to a machine as a dry run.
 *
 * Talos cancels a pending try mode rollback before it reads a request of any other mode, even a dry
 * run that it then rejects. So every dry run is sent in try mode, where it starts no timer either.
 *
 * @module
 */

import { codeOf, formatError } from "../lib/base/errors.ts";
import { ApplyConfigurationRequest_Mode as Mode } from "../proto/gen/talos/machine_pb.ts";
import type { TalosSession } from "./session.ts";

type Machine = Pick<TalosSession["machine"], "applyConfiguration">;
type CallOptions = Parameters<Machine["applyConfiguration"]>[1];

/** Up to Talos 1.13, only these words tell a change that needs a reboot from an invalid one. */
const NEEDS_REBOOT = "change can't be applied in immediate mode";

/** Throws the machine's error if it would not apply the configuration without a reboot. */
export async function sendDryRun(
  machine: Machine,
  data: Uint8Array,
  options?: CallOptions,
): Promise<void> {
  await machine.applyConfiguration({ data, mode: Mode.TRY, dryRun: true }, options);
}

/** Whether Talos would reboot for a configuration. From 1.14 on it never does. */
export async function wouldReboot(
  machine: Machine,
  data: Uint8Array,
  options?: CallOptions,
): Promise<boolean> {
  try {
    await sendDryRun(machine, data, options);
    return false;
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    if (!formatError(error).includes(NEEDS_REBOOT)) throw error;
    return true;
  }
}
