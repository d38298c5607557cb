// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides which block devices count as a machine's storage. @module */

/** False for a CD drive, and for a device on top of other disks, such as an encrypted volume. */
export function isPhysicalDisk(
  { cdrom, secondaryDisks }: {
    readonly cdrom: boolean;
    readonly secondaryDisks: readonly string[];
  },
): boolean {
  return !cdrom && secondaryDisks.length === 0;
}
