// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's own list of the disks that may be overwritten. @module */

import type { Disk } from "./disks.ts";

/** The named disks of a run. */
export class DiskLedger {
  /** By machine, the serial number of the install disk in the plan that added it. */
  readonly planned = new Map<string, string>();
  /** By serial number, the content that the user has agreed to lose to an installation. */
  readonly accepted = new Map<string, string>();
  /** By machine, the data disks that its removal wipes. */
  readonly dataDisks = new Map<string, readonly Disk[]>();

  /** Why Talos must not be installed on a disk, if it must not. */
  findObjection(machine: string, { serial, content }: Disk, hasConsent: boolean): string | false {
    const planned = this.planned.get(machine) ?? serial;
    if (planned !== serial) return `the plan has named ${planned}`;
    const isAllowed = content === "nothing" || this.accepted.get(serial) === content ||
      content === "Debian" && hasConsent;
    return !isAllowed && `it holds ${content}`;
  }
}
