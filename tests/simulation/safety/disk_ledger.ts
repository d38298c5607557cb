// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's own list of the disks that may be overwritten. @module */

import type { Disk } from "../world/disks.ts";

/** The named disks of a run. */
export class DiskLedger {
  /** By machine, the serial number of the install disk in the plan that added it. */
  readonly planned = new Map<string, string>();
  /** By serial number, the content that the user has agreed to lose to an installation. */
  readonly accepted = new Map<string, string>();
  /** By machine, the data disks that its removal wipes. */
  readonly dataDisks = new Map<string, readonly Disk[]>();

  /** The members without a configuration that no plan has named since a restore of the server. */
  readonly unconfirmed = new Set<string>();
  /** The disks that `machine wipe --disk` has named. */
  readonly freeDisks = new Set<Disk>();

  /** Why Talos must not be installed on a disk, if it must not. */
  findObjection(machine: string, { serial, content }: Disk, hasConsent: boolean): string | false {
    if (this.unconfirmed.has(machine)) return "no plan has named it since the restore";
    const planned = this.planned.get(machine) ?? serial;
    if (planned !== serial) return `the plan has named ${planned}`;
    const isAllowed = content === "nothing" || this.accepted.get(serial) === content ||
      content === "Debian" && hasConsent;
    return !isAllowed && `it holds ${content}`;
  }
}
