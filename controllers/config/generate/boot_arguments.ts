// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which kernel arguments the server adds to a configuration, so that GRUB's command line
 * keeps the join CA. A running machine gets them with its next change, or before its next upgrade.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { describeExcessLength, isInlineConfig } from "../../../resources/talos/kernel_arguments.ts";
import {
  installArgsOf,
  joinCaArgumentsIn,
  withJoinCaArguments,
} from "../image/install_arguments.ts";
import type { ConfigFacts } from "./config_inputs.ts";
import { isRunning } from "./kept_config.ts";

/** The arguments with the join CA for a new configuration. */
export function bootArgumentsOf(facts: ConfigFacts): readonly string[] {
  const { boot, current } = facts;
  // An adopted machine must get exactly the configuration that it runs.
  const isForeign = boot?.running.isInstalled && !boot.running.isInMaintenance && !isRunning(facts);
  if (boot !== undefined && boot.args.length > 0 && !isForeign) return boot.args;
  // They stay, also while the machine reports nothing.
  return joinCaArgumentsIn(new TextDecoder().decode(current?.spec.data));
}

/** Adds the arguments to the configuration that a machine keeps, if its upgrade waits for them. */
export function withUpgradeArguments(kept: string, { boot, upgrade }: ConfigFacts): string {
  return upgrade?.spec.awaitsJoinCa ? withJoinCaArguments(kept, boot?.args ?? []) : kept;
}

/** @throws CodedError `invalidArgument` if the bootloader would cut off arguments. */
export function checkCommandLine(config: string, { boot, joinConfig }: ConfigFacts): void {
  if (boot?.running.bootsUki) return;
  const joinArgs = joinConfig?.spec.config?.kernelArgs.filter((arg) => !isInlineConfig(arg)) ?? [];
  const excess = describeExcessLength([...installArgsOf(config), ...joinArgs]);
  if (excess === undefined) return;
  throw new CodedError(
    "invalidArgument",
    `Cannot generate configuration: ${excess}; shorten machine.install.extraKernelArgs`,
  );
}
