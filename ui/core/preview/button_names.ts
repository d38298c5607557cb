// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the page's buttons in place of the commands that the server's messages advise. @module */

/** The buttons that repeat a refused preview with a flag. */
export const OVERRIDE_LABELS = {
  now: "Preview without waiting",
  force: "Preview without the safety checks",
};

/** By the subcommand of `ctl machine` and its flag, or by a flag alone. */
const LABELS: Readonly<Record<string, string>> = {
  "--now": OVERRIDE_LABELS.now,
  "--force": OVERRIDE_LABELS.force,
  "uncordon": "Uncordon",
  "return-to-service": "Return to service",
  "power-on": "Power on",
  "shutdown": "Shut down",
  "wipe": "Remove from cluster",
  "wipe --cancel": "Cancel removal",
  "replace --cancel": "Cancel replacement",
};

/** A command without a button stays. */
export function withButtonNames(text: string): string {
  return text.replace(
    /(run )?"batuta ctl machine ([a-z-]+) [^\s"]+(?: (--[a-z]+))?"( overrides)?/g,
    (whole, run, subcommand, flag, overrides = "") => {
      // Only a refused preview has the button that overrides its check.
      const label = LABELS[overrides ? flag : flag ? `${subcommand} ${flag}` : subcommand];
      return label === undefined ? whole : `${run ? "choose " : ""}"${label}"${overrides}`;
    },
  );
}
