// SPDX-License-Identifier: AGPL-3.0-or-later

/** The schema of `bundle.json`, which describes the content of an offline bundle. @module */

import { z } from "zod";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { CONTENT, type Content, DESCRIPTOR, parseJson } from "./manifest.ts";
import { formatReference, parseReference } from "./reference.ts";

export const BUNDLE_FORMAT = 1;
export const MAX_DESCRIPTION_BYTES = 32 << 20;

/** A bundle's name is also the name of a file. */
const NAME = /^[A-Za-z0-9][\w.+-]{0,127}$/;

const VERSION = z.string().regex(/^\d+\.\d[\w.-]{0,63}$/);
const SCHEMATIC_ID = z.string().regex(/^[0-9a-f]{64}$/);
const REFERENCE = z.string().max(512).refine(isNormalized, { error: "not an image reference" });
const ARCHITECTURE = z.string().regex(/^[a-z0-9]{1,16}$/);

const IMAGE = DESCRIPTOR.extend({
  reference: REFERENCE,
  architectures: z.array(ARCHITECTURE).min(1),
  /** Every manifest and blob that these architectures need. */
  contents: z.array(DESCRIPTOR),
});

const BOOT_FILE = CONTENT.extend({
  schematic: SCHEMATIC_ID,
  architecture: ARCHITECTURE,
  kind: z.enum(["kernel", "initramfs", "cmdline"]),
  /** The image factory's name of the file. */
  name: z.string().regex(NAME),
});

const INSTALLER = z.object({
  schematic: SCHEMATIC_ID,
  platform: z.string().regex(/^[a-z0-9-]{1,32}$/),
  secureBoot: z.boolean(),
  image: REFERENCE,
});

const TALOS_RELEASE = z.object({
  version: VERSION,
  /** The Talos version inside a distribution's release. */
  talos: VERSION.regex(/^1\.\d{1,2}\.\d/),
  /** The images whose versions are built into the release, such as etcd and CoreDNS. */
  systemImages: z.array(REFERENCE),
  installers: z.array(INSTALLER).min(1),
  files: z.array(BOOT_FILE),
});

const SCHEMATIC = z.object({ id: SCHEMATIC_ID, text: z.string(), extensions: z.array(z.string()) });

const DESCRIPTION = z.object({
  format: z.literal(BUNDLE_FORMAT, { error: "this version of Batuta reads only bundle format 1" }),
  name: z.string().regex(NAME),
  createdAt: z.iso.datetime(),
  talos: z.array(TALOS_RELEASE),
  kubernetes: z.array(z.object({ version: VERSION, images: z.array(REFERENCE).min(1) })),
  schematics: z.array(SCHEMATIC),
  images: z.array(IMAGE),
  dictionary: CONTENT.optional(),
});

export type Description = z.infer<typeof DESCRIPTION>;
export type BundledImage = z.infer<typeof IMAGE>;
export type BundledInstaller = z.infer<typeof INSTALLER>;
export type BundledTalos = z.infer<typeof TALOS_RELEASE>;
export type BundledSchematic = z.infer<typeof SCHEMATIC>;

function isNormalized(text: string): boolean {
  try {
    return formatReference(parseReference(text)) === text;
  } catch (error) {
    if (codeOf(error) === "invalidArgument") return false;
    throw error;
  }
}

/** Throws `invalidArgument` unless the text can be a bundle's name. */
export function checkBundleName(name: string): void {
  if (NAME.test(name)) return;
  throw new CodedError(
    "invalidArgument",
    `The bundle name ${JSON.stringify(name)} must have up to 128 letters, digits and "._+-", ` +
      "and start with a letter or digit",
  );
}

/** Parses a description. Throws `invalidArgument`. */
export function parseDescription(bytes: Uint8Array): Description {
  const description = parseJson(DESCRIPTION, bytes, "bundle.json");
  const { talos, kubernetes, images, schematics } = description;
  const known = new Set([
    ...images.map((each) => each.reference),
    ...schematics.map(({ id }) => id),
  ]);
  const missing = [
    ...talos.flatMap(imagesOfRelease),
    ...talos.flatMap(({ installers }) => installers.map(({ schematic }) => schematic)),
    ...kubernetes.flatMap((release) => release.images),
  ].find((name) => !known.has(name));
  if (missing === undefined) return description;
  throw new CodedError("invalidArgument", `bundle.json needs ${missing}, but does not describe it`);
}

export function imagesOfRelease({ systemImages, installers }: BundledTalos): string[] {
  return [...systemImages, ...installers.map(({ image }) => image)];
}

/** All blobs of a bundle, by digest. */
export function blobsOf({ images, talos, dictionary }: Description): Map<string, Content> {
  const all = [
    ...images.flatMap(({ contents }) => contents),
    ...talos.flatMap(({ files }) => files),
    ...dictionary === undefined ? [] : [dictionary],
  ];
  return new Map(all.map(({ digest, size }) => [digest, { digest, size }]));
}

/** The size of a bundle's content in bytes. */
export function sizeOfBundle(description: Description): number {
  return blobsOf(description).values().reduce((sum, { size }) => sum + size, 0);
}
