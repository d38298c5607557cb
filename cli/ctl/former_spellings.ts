// SPDX-License-Identifier: AGPL-3.0-or-later

/** The released commands and options that `batuta ctl rollout` replaces. They work, but no help lists them. @module */

import { type CommandUnknownOpts, Help } from "@commander-js/extra-typings";

/** The words after `batuta ctl`. */
export const FORMER_SPELLINGS: readonly string[] = [
  "cluster pause",
  "cluster reboot --cancel",
  "cluster resume",
  "cluster upgrade --abort",
  "fleet abort",
  "fleet approve",
  "fleet pause",
  "fleet resume",
  "fleet revert",
  "fleet skip",
  "machine lock",
  "machine unlock",
  "patch retry",
  "revert",
  "risk acknowledge",
  "source pause",
  "source resume",
  "source sync --confirm",
];

/** Hides the former subcommands and options of the command with these words. */
export function hideFormerSpellings(command: CommandUnknownOpts, words: readonly string[]): void {
  const isFormer = (word = ""): boolean => FORMER_SPELLINGS.includes([...words, word].join(" "));
  for (const option of command.options) if (isFormer(option.long)) option.hideHelp();
  command.configureHelp({
    ...command.configureHelp(),
    visibleCommands: (group) =>
      new Help().visibleCommands(group).filter((child) => !isFormer(child.name())),
  });
}
