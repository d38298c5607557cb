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
import { type Setting, SETTING_GROUPS } from "../../resources/cluster/setting_declaration.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { usageError } from "../usage.ts";

/** The subjects that have a heading of their own in the help, which divides the large groups. */
const HEADINGS: Readonly<Record<string, readonly Setting[]>> = {
  "Checks and rollbacks": [
    SETTINGS.healthChecks,
    SETTINGS.skippedPresets,
    SETTINGS.autoRevertMs,
    SETTINGS.probeImage,
  ],
  "Drains and reboots": settingsIn("Disruptions").filter(({ isPerMachine }) => isPerMachine),
  "Hooks": [SETTINGS.hooks, SETTINGS.skippedHooks],
  "Availability": settingsIn("Disruptions"),
  "Data protection": settingsIn("Safety"),
};

/** Adds the option of each setting, under the first heading that lists it or that of its group. */
export function addSettingOptions<C extends CommandUnknownOpts>(command: C): C {
  for (const setting of settingsIn(...SETTING_GROUPS)) {
    const { flag, group, flagHelp = helpOf(setting).replace(/\.$/, "") } = setting;
    const heading = Object.keys(HEADINGS).find((each) => HEADINGS[each]?.includes(setting));
    if (flag === undefined) continue;
    command.addOption(new Option(flag, flagHelp).helpGroup(`${heading ?? group}:`));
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
    if (setting.isMultiline && typed.trim() === "") {
      const option = new Option(setting.flag).long;
      throw usageError(
        `${option} is empty; check the name of its file, or pass "default" to remove the setting`,
      );
    }
    const value = readTypedValue(setting, typed);
    if (value === undefined) delete annotations[setting.key];
    else annotations[setting.key] = value;
  }
  return annotations;
}
