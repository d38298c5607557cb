// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Identifies the software RAID arrays on an install disk, and follows them while they are destroyed.
 *
 * Talos 1.14 assembles the arrays that it finds at boot, and cannot install on their members. Their
 * destruction changes the install disk's content, which must not void the user's acknowledgement.
 *
 * @module
 */

import { talosMinor } from "../../../lib/lang/version.ts";
import {
  DiskContent_Kind as Kind,
  type InstallDisk,
  type InstallDiskChoice,
} from "../../../proto/gen/batuta/disk_pb.ts";
import {
  describeContent,
  hasNoKnownFormat,
  hasOperatingSystem,
} from "../../../resources/machine/disks.ts";
import { FIRST_MINOR_WITH } from "../../../resources/talos/minors.ts";

const MEMBER_FORMAT = "linux_raid_member";

/** A disk, and the arrays that use it. */
export interface DiskWithArrays {
  readonly disk: InstallDisk;
  readonly arrays: InstallDisk[];
}

/** Whether a Talos version has the call that destroys an array. */
export function canDestroyArrays(talosVersion: string): boolean {
  return talosMinor(talosVersion) >= FIRST_MINOR_WITH.mdService;
}

/** Whether a path is that of a software RAID array. */
export function isRaidArray(path: string): boolean {
  return /^\/dev\/md\d+$/.test(path);
}

/** An array has no serial number, and may get another path at each boot. Its members identify it. */
export function identifyArray(array: InstallDisk, members: readonly InstallDisk[]): InstallDisk {
  const id = JSON.stringify([String(array.size), members.map(({ id }) => id).sort()]);
  const paths = members.map(({ path }) => path).sort();
  return { ...array, id, model: `RAID on ${paths.join(" and ")}` };
}

/** A disk that holds only array members counts as an operating system if one of its arrays does. */
export function withArrayContent({ disk, arrays }: DiskWithArrays): InstallDisk {
  const { content } = disk;
  if (content?.formats.join() !== MEMBER_FORMAT || !arrays.some(hasOperatingSystem)) return disk;
  return { ...disk, content: { ...content, kind: Kind.OPERATING_SYSTEM } };
}

/** The content and the arrays of the choice, at their present paths, unless anything is new. */
export function followArrays(choice: InstallDiskChoice, present: DiskWithArrays): DiskWithArrays {
  const { disk } = present;
  const content = choice.disk?.content;
  if (choice.arrays.length === 0 || content === undefined) return present;
  const isWiped = hasNoKnownFormat(disk) && present.arrays.length === 0;
  const hasNewFormat = disk.content?.formats.some((format) => !content.formats.includes(format));
  if (isWiped || hasNewFormat) return present;
  const paths = new Map<InstallDisk, Pick<InstallDisk, "path" | "model">>();
  for (const array of present.arrays) {
    const known = choice.arrays.find((each) => !paths.has(each) && isSameArray(each, array));
    if (known === undefined) return present;
    paths.set(known, { path: array.path, model: array.model });
  }
  const arrays = choice.arrays.map((array) => ({ ...array, ...paths.get(array) }));
  return { disk: { ...disk, content }, arrays };
}

/** An array whose content was known and is unknown now, as while it starts or stops. */
export function findUnreadableArray(
  choice: InstallDiskChoice,
  present: readonly InstallDisk[],
): InstallDisk | undefined {
  return present.find((array) => {
    const known = choice.arrays.filter(({ id }) => id === array.id);
    const wasReadable = known.length > 0 && known.every(({ content }) => content !== undefined);
    return wasReadable && array.content === undefined;
  });
}

function isSameArray(a: InstallDisk, b: InstallDisk): boolean {
  return a.id === b.id && describeContent(a.content) === describeContent(b.content);
}
