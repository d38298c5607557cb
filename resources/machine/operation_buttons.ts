// SPDX-License-Identifier: AGPL-3.0-or-later

/** The buttons of the operations on a machine, and the commands that do the same. @module */

import { ctl } from "../../lib/base/shell.ts";

/** The subcommand of `ctl machine` and its flags, by the label of the button. */
const WORDS = {
  "Reboot": ["reboot"],
  "Cordon": ["cordon"],
  "Uncordon": ["uncordon"],
  "Drain": ["drain"],
  "Take out of service": ["out-of-service"],
  "Return to service": ["return-to-service"],
  "Shut down": ["shutdown"],
  "Power on": ["power-on"],
  "Replace": ["replace"],
  "Cancel replacement": ["replace", "--cancel"],
  "Remove from cluster": ["wipe"],
  "Cancel removal": ["wipe", "--cancel"],
  "Wipe disks": ["wipe"],
  "Release": ["release"],
} as const;

/** The label of a button. */
export type MachineButton = keyof typeof WORDS;

/** The buttons that repeat a refused preview with a flag. */
export const OVERRIDE_LABELS = {
  now: "Preview without waiting",
  force: "Preview without the safety checks",
};

/** The command that does the same as a button. */
export function commandOfButton(button: MachineButton, id: string, ...flags: string[]): string {
  const [subcommand, ...own] = WORDS[button];
  return ctl("machine", subcommand, id, ...own, ...flags);
}
