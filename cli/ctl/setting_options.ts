// SPDX-License-Identifier: AGPL-3.0-or-later

/** Derives command-line options from the declarations of a cluster's settings. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import {
  helpOf,
  isPlainSetting,
  type PlainSetting,
  readTypedValue,
  settingsIn,
} from "../../resources/cluster/setting_fields.ts";
import type { Setting, SettingGroup } from "../../resources/cluster/setting_declaration.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";

/** Adds the options of these groups, each under its group's heading. */
export function addSettingOptions<C extends CommandUnknownOpts>(
  command: C,
  groups: readonly SettingGroup[],
): C {
  for (const setting of settingsIn(...groups)) {
    const {
      flag,
      group,
      flagHelp = `${helpOf(setting).replace(/\.$/, "")} ("default" resets it)`,
    } = setting;
    if (flag !== undefined) command.addOption(new Option(flag, flagHelp).helpGroup(`${group}:`));
  }
  return command;
}

/** The text that the parsed options have for a setting. */
export function optionValueOf({ flag }: PlainSetting, options: object): string | undefined {
  return Reflect.get(options, new Option(flag).attributeName());
}

/** The annotations of a Cluster with the plain settings among the parsed options. */
export function withSettingOptions(
  before: Readonly<Record<string, string>>,
  options: object,
): Record<string, string> {
  const annotations = { ...before };
  for (const setting of Object.values<Setting>(SETTINGS).filter(isPlainSetting)) {
    const typed = optionValueOf(setting, options);
    if (typed === undefined) continue;
    const value = readTypedValue(setting, typed);
    if (value === undefined) delete annotations[setting.key];
    else annotations[setting.key] = value;
  }
  return annotations;
}
