// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Options that are given more than once.
 *
 * @module
 */

import type { Command } from "commander";

/** The options that say which objects a command acts on, or which files it applies. */
const TARGETS: ReadonlySet<string> = new Set(
  `account actor archon bundle canary class cluster cni confirm control-plane-class
  control-plane-selector coven disk essence-file file from groups health-checks id incarnation
  install-disk kid machine manifest provider request rule run scenario selector service
  service-account set sid source to type with`
    .split(/\s+/),
);

/** Appends a value of a repeatable option to its earlier values. */
export function collect(value: string, before: readonly string[] = []): readonly string[] {
  return [...before, value];
}

/** The default of a repeatable option. */
export const NONE: readonly string[] = [];

/**
 * Makes a second value a usage error for each option that selects a target and does not collect its
 * values. The parser would keep only the last, so a second selector would widen a deletion.
 */
export function refuseRepeatedTargets(command: Command): void {
  for (const option of command.options.filter((each) => TARGETS.has(each.name()))) {
    let first: string | undefined;
    command.on(`option:${option.name()}`, (value?: string) => {
      first ??= value;
      if (value === first || Array.isArray(command.getOptionValue(option.attributeName()))) return;
      const advice = option.name().endsWith("selector")
        ? `to require both, write ${JSON.stringify(`${first},${value}`)}`
        : "give it once";
      const values = [first, value].map((each) => JSON.stringify(each)).join(" and ");
      command.error(`error: option '${option.flags}' is repeated, with ${values}; ${advice}`);
    });
  }
  command.commands.forEach(refuseRepeatedTargets);
}
