// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares images with each other, and with what a machine shows of its own. @module */

import type { SystemImage } from "../../proto/gen/batuta/upgrade_pb.ts";
import { PLAIN_SCHEMATIC } from "../config/install_image.ts";

/** An installer's image. */
export type Image = Pick<SystemImage, "version" | "talos" | "schematic">;

/** What a machine tells of the system that it runs. */
export interface Seen {
  /** Without `v`. */
  readonly talos: string;
  /** Absent where the site's images do not differ by it. */
  readonly schematic: string | undefined;
}

/** Whether two IDs name one schematic; an image without any is like the plain one. */
export function isSameSchematic(one: string, other: string): boolean {
  return (one || PLAIN_SCHEMATIC) === (other || PLAIN_SCHEMATIC);
}

/** Whether both are known and the same. */
export function isSameImage(one: Image | undefined, other: Image | undefined): boolean {
  return one !== undefined && other !== undefined && one.version === other.version &&
    isSameSchematic(one.schematic, other.schematic);
}

/** Whether a machine may be running an image: it tells the image's version or that of its Talos. */
export function shows(seen: Seen, image: Image | undefined): boolean {
  // Those who build Talos themselves add a suffix of their own.
  const told = [seen.talos, seen.talos.replace(/[-+](?!alpha|beta|rc).*/, "")];
  return image !== undefined && (told.includes(image.talos) || told.includes(image.version)) &&
    isSameSchematic(seen.schematic ?? image.schematic, image.schematic);
}

/** The first of some images that a machine may be running, or else one of what it tells. */
export function identify(seen: Seen, ...candidates: readonly (Image | undefined)[]): Image {
  return candidates.find((image) => shows(seen, image)) ??
    { version: seen.talos, talos: seen.talos, schematic: seen.schematic ?? "" };
}

/** Names an image by what tells it from another. */
export function imageName({ version, schematic }: Image, other: Image | undefined): string {
  return version === other?.version
    ? `${version} with schematic ${(schematic || PLAIN_SCHEMATIC).slice(0, 8)}`
    : version;
}
