// SPDX-License-Identifier: AGPL-3.0-or-later

/** Words what the check cannot tell about a Talos that is later than all known versions. @module */

import { asOlderRule, isUnknownTalos, LAST_KNOWN_MINOR } from "../../resources/talos/minors.ts";
import { type CheckLine, notChecked } from "./report.ts";

/** The line for a subject that depends on the version; none for a known version. */
export function uncheckedOn(talosVersion: string, subject: string): CheckLine[] {
  if (!isUnknownTalos(talosVersion)) return [];
  const cause = `this Batuta knows Talos up to 1.${LAST_KNOWN_MINOR}, not ${talosVersion}`;
  const nextStep = "Upgrade Batuta, or read the release notes of Talos.";
  return [{ ...notChecked(subject, cause), nextStep }];
}

/** On an unknown version, a serious line becomes one that is not checked. */
export function linesOnTalos(lines: readonly CheckLine[], talosVersion: string): CheckLine[] {
  return lines.map((line) =>
    line.status === "serious" && isUnknownTalos(talosVersion)
      ? { ...line, status: "notChecked", message: asOlderRule(line.message, talosVersion) }
      : line
  );
}
