// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the install disk of a machine. An installation overwrites the disk, so an ambiguous
 * selection is an error.
 *
 * Users select by path, by symlink, or by a CEL expression, whose first match by path is used;
 * the members of a RAID array come last.
 * `default_disk.ts` has the rule for a machine without a selection.
 *
 * @module
 */

import { describeDisk } from "../../../resources/machine/disks.ts";
import { type DiskKnowledge, listCandidates, NO_KNOWLEDGE } from "./default_disk.ts";
import { compileDiskSelector } from "./disk_selector.ts";
import type { CheckedDisk } from "./usable_disks.ts";

/** The user's selection: a path or an expression. The other field is empty. */
export interface WantedDisk {
  readonly disk: string;
  readonly diskSelector: string;
}

/** The selected disk, or why no disk was selected. */
export interface SelectedDisk {
  /** Empty if no disk was selected. */
  readonly disk: string;
  /** Why no disk was selected, or a note if the result differs from the user's selection. */
  readonly message: string;
}

/** Selects the install disk among the checked disks. */
export function chooseInstallDisk(
  disks: readonly CheckedDisk[],
  wanted: WantedDisk | undefined,
  known: DiskKnowledge = NO_KNOWLEDGE,
): SelectedDisk {
  if (disks.length === 0) return none("the machine has not reported any disk yet");
  const system = disks.find(({ device, devPath }) => device.systemDisk && devPath !== "");
  const choice = wanted === undefined
    ? system === undefined ? automatic(disks, known) : { disk: system.devPath, message: "" }
    : wanted.diskSelector === ""
    ? byName(wanted.disk, disks)
    : bySelector(wanted.diskSelector, disks);
  // An existing installation is not moved.
  return system === undefined || system.devPath === choice.disk ? choice : {
    disk: system.devPath,
    message:
      `Talos is already installed on "${system.devPath}": a new install disk selection applies after that ` +
      "disk is wiped",
  };
}

function none(message: string): SelectedDisk {
  return { disk: "", message };
}

function automatic(disks: readonly CheckedDisk[], known: DiskKnowledge): SelectedDisk {
  const candidates = listCandidates(disks, known);
  const first = candidates.find(({ objection }) => objection === undefined);
  if (first !== undefined) return { disk: first.disk.path, message: "" };
  if (candidates.length > 0) {
    const listed = candidates.map(({ disk, objection }) => `${describeDisk(disk)} ${objection}`);
    return none(
      `no disk can be chosen automatically: ${listed.join("; ")}; select the install disk`,
    );
  }
  const [built] = disks.filter(({ skipReason }) => skipReason === "");
  return none(
    built === undefined
      ? `the machine has no disk that can be used: ${reasonsOf(disks)}`
      : `the machine has no plain disk that can be used, and "${built.devPath}" is built on ` +
        `${built.members.join(", ")}: it must be chosen by name`,
  );
}

function reasonsOf(disks: readonly CheckedDisk[]): string {
  return disks.map(({ devPath, device, skipReason }) =>
    `"${devPath || device.model || "?"}": ${skipReason}`
  ).join("; ");
}

function bySelector(expression: string, disks: readonly CheckedDisk[]): SelectedDisk {
  const select = compileDiskSelector(expression);
  const selected: CheckedDisk[] = [];
  for (const disk of disks) {
    const selection = select({ ...disk.device, devPath: disk.devPath });
    if ("error" in selection) {
      return none(`disk selector "${expression}" cannot be used: ${selection.error}`);
    }
    if (selection.isSelected) selected.push(disk);
  }
  if (selected.length === 0) return none(`disk selector "${expression}" selects no disk`);
  const usable = selected.filter(({ skipReason }) => skipReason === "");
  const first = usable.find(({ arrays }) => arrays.length === 0) ?? usable[0];
  return first === undefined
    ? none(
      `disk selector "${expression}" selects no disk that can be used: ${reasonsOf(selected)}`,
    )
    : { disk: first.devPath, message: "" };
}

function byName(name: string, disks: readonly CheckedDisk[]): SelectedDisk {
  const found = disks.filter(({ devPath }) => devPath === name);
  const named = found.length > 0
    ? found
    : disks.filter(({ device }) => device.symlinks.includes(name));
  const [disk] = named;
  if (disk === undefined) return none(`the machine has no disk "${name}"`);
  if (named.length > 1) {
    const paths = named.map(({ devPath }) => devPath).join(", ");
    return none(`"${name}" is the name of several disks: ${paths}`);
  }
  return disk.skipReason === ""
    ? { disk: disk.devPath, message: "" }
    : none(`disk "${name}" cannot be used: ${disk.skipReason}`);
}
