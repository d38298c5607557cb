// SPDX-License-Identifier: AGPL-3.0-or-later

/** The fields of an entry in the table of a cluster's settings. @module */

/** The headings in the CLI's help, in `cluster show` and in the web interface. */
export const SETTING_GROUPS = [
  "Network",
  "Upgrades",
  "Images",
  "Safety",
  "Disruptions",
  "Adoption",
] as const;

export type SettingGroup = typeof SETTING_GROUPS[number];

/** The declaration of a setting. */
export interface Setting {
  readonly key: `batuta.altlinux.org/${string}`;
  readonly label: string;
  readonly group: SettingGroup;
  /** The option of `cluster set`. A setting without one is written as a part of other commands. */
  readonly flag?: `--${string} <${string}>`;
  /** Only for an option that does more than store its value. It needs its own parser and form. */
  readonly flagHelp?: string;
  readonly description: string;
  /** All valid values. */
  readonly choices?: readonly string[];
  readonly examples?: readonly string[];
  readonly isMultiline?: true;
  /** The text to show for an absent annotation. */
  readonly fallback?: string;
  /** Like "default", the values "none" and "off" of the option remove the annotation. */
  readonly isOptional?: true;
  /** Whether nothing is lost if a file drops this value, such as the trigger of a past retry. */
  readonly mayBeOmitted?: (text: string) => boolean;
  /** A MachineSet or a MachineSetNode may override the cluster's value. */
  readonly isPerMachine?: true;
  /** Completes "must be", and tests a text. */
  readonly syntax?: readonly [string, (text: string) => boolean];
  /** Gives the value, also of an absent annotation. Without it, the value is the text. */
  readonly read?: (text?: string) => unknown;
}
