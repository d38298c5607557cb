// SPDX-License-Identifier: AGPL-3.0-or-later

/** Indexes the imported bundles: their images, boot files and complete releases. @module */

import { blobPath } from "./blobs.ts";
import {
  type BundledImage,
  type BundledInstaller,
  type BundledSchematic,
  type BundledTalos,
  type Description,
  imagesOfRelease,
} from "./description.ts";
import type { Content, Descriptor } from "./manifest.ts";
import { parseReference } from "./reference.ts";

/** Content in a file of the store. */
export interface StoredFile extends Content {
  readonly path: string;
}

/** A Talos release whose installer, system images and boot files are all present. */
export interface Release {
  /** Without the `v` prefix. */
  readonly version: string;
  readonly talos: string;
  readonly architectures: readonly string[];
  /** The Kubernetes versions whose images are all present, whether compatible or not. */
  readonly kubernetes: readonly string[];
  readonly installers: readonly BundledInstaller[];
  /** The schematics that have an installer, the default first. */
  readonly schematics: readonly BundledSchematic[];
}

/** The files for a network boot. `cmdline` has the server's address, but no join token. */
export interface BootFiles extends Record<"kernel" | "initramfs" | "cmdline", BootFile> {
  readonly schematic: BundledSchematic;
}

interface BootFile extends StoredFile {
  /** The path at which the registry's port serves the file. */
  readonly urlPath: string;
}

/** The usable content of all bundles. */
export interface Catalogue {
  readonly releases: readonly Release[];
  /** The digests of the tags, by `host/name` and tag. */
  readonly repositories: ReadonlyMap<string, ReadonlyMap<string, string>>;
  /** The manifests and blobs of all images, by digest. */
  readonly contents: ReadonlyMap<string, Descriptor & StoredFile>;
  /** The boot files by URL path. */
  readonly files: ReadonlyMap<string, StoredFile>;
  /** Without a schematic, the release's first one that has files for the architecture is used. */
  bootFiles(version: string, architecture: string, schematic?: string): BootFiles | undefined;
}

/** Tests whether a blob is in the store. */
type IsPresent = (content: Content) => boolean;

/** Indexes bundles. If two have the same tag, the one that was created later wins. */
export function buildCatalogue(
  root: string,
  unordered: readonly Description[],
  isPresent: IsPresent,
): Catalogue {
  const bundles = unordered.toSorted((a, b) => Date.parse(a.createdAt) - Date.parse(b.createdAt));
  const images = bundles.flatMap((bundle) => bundle.images)
    .filter(({ contents }) => contents.every(isPresent));
  const stored = <T extends Content>(each: T) => ({ ...each, path: blobPath(root, each.digest) });
  const architecturesOf = architectureFinder(images);
  const talos = bundles.flatMap((bundle) => bundle.talos).filter((release) =>
    release.files.every(isPresent) && architecturesOf(imagesOfRelease(release)).length > 0
  );
  const files = talos.flatMap(({ version, files }) =>
    files.map((file) => ({
      ...stored(file),
      version,
      urlPath: `/image/${file.schematic}/v${version}/${file.name}`,
    }))
  );
  const releases = listReleases(bundles, talos, architecturesOf);
  return {
    releases,
    repositories: listRepositories(images),
    contents: new Map(
      images.flatMap(({ contents }) => contents).map((each) => [each.digest, stored(each)]),
    ),
    files: new Map(files.map((file) => [file.urlPath, file])),
    bootFiles: (version, architecture, wanted) => {
      const release = releases.find((each) => each.version === version.replace(/^v/, ""));
      for (const schematic of release?.schematics ?? []) {
        if (wanted !== undefined && wanted !== schematic.id) continue;
        const [kernel, initramfs, cmdline] = ["kernel", "initramfs", "cmdline"].map((kind) =>
          files.findLast((file) =>
            file.kind === kind && file.version === release?.version &&
            file.architecture === architecture && file.schematic === schematic.id
          )
        );
        if (kernel && initramfs && cmdline) return { schematic, kernel, initramfs, cmdline };
      }
      return undefined;
    },
  };
}

/** Returns a function that lists the architectures for which all given images are present. */
function architectureFinder(images: readonly BundledImage[]) {
  const byReference = Map.groupBy(images, ({ reference }) => reference);
  const ofImage = (reference: string): string[] => {
    const copies = byReference.get(reference) ?? [];
    return copies.filter(({ digest }) => digest === copies.at(-1)?.digest)
      .flatMap(({ architectures }) => architectures);
  };
  return (references: readonly string[]): string[] =>
    [...new Set(ofImage(references[0] ?? ""))].filter((architecture) =>
      references.every((reference) => ofImage(reference).includes(architecture))
    );
}

function listReleases(
  bundles: readonly Description[],
  talos: readonly BundledTalos[],
  architecturesOf: (references: readonly string[]) => string[],
): Release[] {
  const schematics = new Map(bundles.flatMap((b) => b.schematics).map((each) => [each.id, each]));
  const kubernetes = bundles.flatMap((bundle) => bundle.kubernetes)
    .map(({ version, images }) => ({ version, architectures: architecturesOf(images) }));
  return [...Map.groupBy(talos, ({ version }) => version)].map(([version, copies]) => {
    const architectures = new Set(copies.flatMap((each) => architecturesOf(imagesOfRelease(each))));
    const usable = kubernetes.filter((each) =>
      each.architectures.some((a) => architectures.has(a))
    );
    const installers = copies.flatMap((each) => each.installers);
    const ids = installers.map(({ schematic }) => schematic);
    return {
      version,
      talos: copies.at(-1)?.talos ?? version,
      architectures: [...architectures].sort(),
      kubernetes: [...new Set(usable.map((each) => each.version))].sort(compareVersions),
      installers,
      schematics: [...new Set(ids)].flatMap((id) => schematics.get(id) ?? []),
    };
  }).sort((a, b) => compareVersions(a.version, b.version));
}

function compareVersions(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}

function listRepositories(images: readonly BundledImage[]): Catalogue["repositories"] {
  const repositories = new Map<string, Map<string, string>>();
  for (const { reference, digest } of images) {
    const { host, name, tag } = parseReference(reference);
    const tags = repositories.get(`${host}/${name}`) ?? new Map<string, string>();
    repositories.set(`${host}/${name}`, tag === undefined ? tags : tags.set(tag, digest));
  }
  return repositories;
}
