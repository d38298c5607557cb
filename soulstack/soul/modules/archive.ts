// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.archive`: validates a whole archive without writing, then unpacks it once. An
 * owner is corrected without unpacking, and only on the paths that an archive has created.
 *
 * @module
 */

import { join } from "node:path";
import {
  listMarkers,
  type Marker,
  MARKER_PREFIX,
  PARTIAL,
  readMarker,
  releaseFiles,
  writeMarker,
} from "../archive/marker.ts";
import { describePaths, findOtherOwners, ownerSteps } from "../archive/owner_steps.ts";
import { type Archive, walkArchive } from "../archive/walk.ts";
import {
  type Attributes,
  discard,
  findOnDisk,
  hashOf,
  makeDirectory,
  replaceFile,
  replaceWithLink,
  setAttributes,
} from "../host/disk.ts";
import { unpredictable } from "../host/failure.ts";
import {
  checkWritable,
  directorySteps,
  isOtherUser,
  newDirectoryStep,
  resolveAttributes,
} from "../host/file_steps.ts";
import { realPathOf, refuseUnsafeLinks } from "../host/files.ts";
import { type Host, runUnchecked } from "../host/host.ts";
import type { Module, Step } from "../host/plan.ts";

/** The names in an archive. Its directories include the destination, as ".". */
interface Listing {
  readonly files: ReadonlySet<string>;
  readonly directories: ReadonlySet<string>;
}

/** What one task is to unpack. */
interface Extraction {
  readonly archive: Archive;
  readonly owner: Attributes;
  /** The path of the archive's marker. */
  readonly markerPath: string;
  readonly summary: string;
}

async function listArchive(archive: Archive, host: Host): Promise<Listing> {
  const listing = { files: new Set<string>(), directories: new Set(["."]) };
  await walkArchive(archive, host, ({ name, kind }) => {
    listing[kind === "directory" ? "directories" : "files"].add(name);
  });
  return listing;
}

/** Creates the missing directories, and writes the files that have these names. */
async function unpack(
  { archive, owner }: Extraction,
  names: ReadonlySet<string>,
  host: Host,
): Promise<void> {
  // Existing directories stay as they are. New directories get their final mode after unpacking.
  const made = new Map<string, number>();
  try {
    await walkArchive(archive, host, async ({ name, kind, mode, modified, target, body }) => {
      const path = join(archive.dest, name);
      if (kind === "directory") {
        const isNew = findOnDisk(path) === undefined && makeDirectory(path, mode & 0o755 | 0o700);
        if (isNew || made.has(path)) made.set(path, mode);
      } else if (!names.has(name)) return;
      else if (kind === "file") {
        await replaceFile(path, body, { ...owner, mode: mode & 0o775 }, { isSynced: false });
        if (modified !== undefined && modified.getTime() >= 0) {
          Deno.utimeSync(path, modified, modified);
        }
      } else if (kind === "symlink") {
        replaceWithLink(path, target, owner);
      } else if (join(archive.dest, target) !== path) {
        discard(path);
        Deno.linkSync(join(archive.dest, target), path);
      }
    });
  } finally {
    for (const [path, mode] of [...made].reverse()) {
      setAttributes(path, { ...owner, mode: mode & 0o775 });
    }
  }
}

/** Plans the owner of the paths in a marker, except those that are about to be written. */
async function repairSteps(
  { archive, owner, markerPath }: Extraction,
  { files, created, ofUnknownOrigin }: Marker,
  host: Host,
  listing?: Listing,
): Promise<Step[]> {
  const { dest } = archive;
  const unknown = await findOtherOwners(host, dest, ofUnknownOrigin, owner);
  if (unknown.size > 0) {
    const paths = describePaths([...unknown.keys()].map((name) => join(dest, name)));
    host.warnings.add(
      `These directories may be older than the archive, so they keep their owner unless a task names them: ${paths}`,
    );
  }
  const entries = await findOtherOwners(host, dest, created.union(files), owner);
  if (entries.size === 0) return [];
  // The owner of the destination can rewrite the marker. Below a file, no entry has a conflict.
  const real = listing ?? await listArchive({ ...archive, dest: markerPath }, host);
  const own = [...entries].filter(([name, { kind }]) =>
    (kind === "directory" ? real.directories : real.files).has(name)
  );
  return ownerSteps(host, dest, new Map(own), owner);
}

async function extractionSteps(extraction: Extraction, host: Host): Promise<Step[]> {
  const { archive, archive: { dest }, owner, markerPath } = extraction;
  const listing = await listArchive(archive, host);
  const markers = listMarkers(host, dest);
  const exists = (name: string) => host.files.find(join(dest, name)) !== undefined;
  const partial = markers.find(({ path }) => path === markerPath + PARTIAL);
  const kept = new Set(partial?.files.values().filter(exists));
  const written = listing.files.difference(kept);
  const inherited = (key: "created" | "ofUnknownOrigin") =>
    listing.directories.intersection(new Set(markers.flatMap((each) => [...each[key]])));
  const created = inherited("created").union(
    new Set(listing.directories.values().filter((name) => !exists(name))),
  );
  const marker: Marker = {
    path: markerPath,
    files: listing.files,
    created,
    ofUnknownOrigin: inherited("ofUnknownOrigin").difference(created),
  };
  const others = markers.filter((each) => !each.files.isDisjointFrom(written) && each !== partial);
  const replaced = [...written].filter(exists).map((name) => join(dest, name));
  const step: Step = {
    summary: extraction.summary + (replaced[0] ? `, replacing ${describePaths(replaced)}` : ""),
    needsRoot: isOtherUser(owner.uid),
    async act() {
      // If the extraction is interrupted, the next one still knows the directories.
      await writeMarker({ ...marker, path: markerPath + PARTIAL, files: kept });
      for (const other of others) await releaseFiles(other, written);
      await unpack(extraction, written, host);
      // Sync the files before writing the marker, so that a power loss cannot leave only the
      // marker. One sync of the file system is much faster than one per file.
      await runUnchecked(host, ["sync", "-f", dest]);
      await writeMarker(marker);
      discard(markerPath + PARTIAL);
    },
    async foresee() {
      await checkWritable(host, markerPath);
      const tops = [...listing.directories, ...written]
        .filter((name) => name !== "." && !name.includes("/")).map((name) => join(dest, name));
      for (const path of [markerPath, ...tops, ...others.map(({ path }) => path)]) {
        host.files.foresee(path, "unknown");
      }
    },
  };
  const parents = directorySteps(host, dest);
  if (parents.length > 0) parents.splice(-1, 1, newDirectoryStep(host, dest, owner));
  const repairs = await repairSteps(extraction, { ...marker, files: kept }, host, listing);
  return [...parents, ...repairs, step];
}

export const archiveModule: Module<"archive"> = {
  async "core.archive.extracted"(params, host) {
    const { content } = host.files.get(realPathOf(params.path), "file");
    if (content instanceof Uint8Array) {
      throw unpredictable(`An earlier task would write "${params.path}"`);
    }
    const dest = realPathOf(params.dest);
    const result = { path: params.path, dest: params.dest, sha256: await hashOf(content) };
    const owner = await resolveAttributes(host, { ...params, mode: undefined });
    if ((owner.uid ?? owner.gid) !== undefined) refuseUnsafeLinks(params.dest);
    const stripped = params.strip_components > 0 ? `-${params.strip_components}` : "";
    const extraction: Extraction = {
      archive: { ...params, path: content.file, dest },
      owner,
      markerPath: join(dest, MARKER_PREFIX + result.sha256 + stripped),
      summary: `unpack ${params.path} into ${params.dest}`,
    };
    const marker = readMarker(host, extraction.markerPath);
    const steps = marker
      ? repairSteps(extraction, marker, host)
      : extractionSteps(extraction, host);
    return { steps: await steps, result };
  },
};
