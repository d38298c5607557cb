// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compares installer images with each other, and with the version and schematic that a machine
 * reports.
 *
 * @module
 */

import type { SystemImage } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { PLAIN_SCHEMATIC } from "../install/install_image.ts";

/** An installer image. */
export type Image = Pick<SystemImage, "version" | "talos" | "schematic">;

/** The version and schematic that a machine reports. */
export interface ReportedImage {
  /** The Talos version, without a leading `v`. */
  readonly talos: string;
  /** Absent if installer image names contain no schematic. */
  readonly schematic: string | undefined;
}

/** Whether two schematic IDs are equal. An empty ID means the default schematic. */
export function isSameSchematic(one: string, other: string): boolean {
  return (one || PLAIN_SCHEMATIC) === (other || PLAIN_SCHEMATIC);
}

/** Whether both images are known and equal. */
export function isSameImage(one: Image | undefined, other: Image | undefined): boolean {
  return one !== undefined && other !== undefined && one.version === other.version &&
    isSameSchematic(one.schematic, other.schematic);
}

/**
 * Whether a machine may be running an image: it reports the image's version or its Talos version.
 */
export function mayBeRunning(seen: ReportedImage, image: Image | undefined): boolean {
  // Custom builds of Talos add their own version suffix.
  const told = [seen.talos, seen.talos.replace(/[-+](?!alpha|beta|rc).*/, "")];
  return image !== undefined && (told.includes(image.talos) || told.includes(image.version)) &&
    isSameSchematic(seen.schematic ?? image.schematic, image.schematic);
}

/** The first candidate that the machine may be running, or else an image built from its report. */
export function identify(
  seen: ReportedImage,
  ...candidates: readonly (Image | undefined)[]
): Image {
  return candidates.find((image) => mayBeRunning(seen, image)) ??
    { version: seen.talos, talos: seen.talos, schematic: seen.schematic ?? "" };
}

/**
 * Names an image by its version, and adds the schematic if the other image has the same version.
 */
export function imageName({ version, schematic }: Image, other: Image | undefined): string {
  return version === other?.version
    ? `${version} with schematic ${(schematic || PLAIN_SCHEMATIC).slice(0, 8)}`
    : version;
}
