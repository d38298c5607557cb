// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and writes the marker files in the destination of archives. A marker is named after the
 * archive's hash, and lists the files that are still the archive's, and the directories that
 * archives have created.
 *
 * When another archive overwrites some of these files, the marker becomes partial. The first archive
 * then restores only those, so archives can share a destination, and a rollback keeps the rest.
 *
 * @module
 */

import { join } from "node:path";
import { discard, replaceFile } from "../host/disk.ts";
import { FILE_MODE } from "../host/file_steps.ts";
import type { Host } from "../host/host.ts";

export const MARKER_PREFIX = ".soul-archive-";
export const PARTIAL = ".partial";

/** All names are relative to the destination, which is ".". */
export interface Marker {
  readonly path: string;
  readonly files: ReadonlySet<string>;
  /** The directories that an archive has created. Stored as `./NAME/`. */
  readonly created: ReadonlySet<string>;
  /** Stored as `NAME/` by 0.7.0 and earlier, whether they existed before or not. */
  readonly ofUnknownOrigin: ReadonlySet<string>;
}

export function readMarker(host: Host, path: string): Marker | undefined {
  const bytes = host.files.read(path);
  if (bytes === undefined) return undefined;
  const { files = [], created = [], unknown = [] } = Object.groupBy(
    new TextDecoder().decode(bytes).split("\n").filter(Boolean),
    (line) => !line.endsWith("/") ? "files" : line.startsWith("./") ? "created" : "unknown",
  );
  return {
    path,
    files: new Set(files),
    created: new Set(created.map((line) => line.slice(2, -1))),
    ofUnknownOrigin: new Set(unknown.map((line) => line.slice(0, -1))),
  };
}

export function listMarkers(host: Host, dest: string): Marker[] {
  return host.files.list(dest).filter((name) => name.startsWith(MARKER_PREFIX))
    .flatMap((name) => readMarker(host, join(dest, name)) ?? []);
}

export async function writeMarker(marker: Marker): Promise<void> {
  const lines = [
    ...marker.created.values().map((name) => `./${name}/`),
    ...marker.ofUnknownOrigin.values().map((name) => `${name}/`),
    ...marker.files,
  ];
  await replaceFile(marker.path, [new TextEncoder().encode(lines.join("\n"))], { mode: FILE_MODE });
}

/** Takes the files that another archive is about to overwrite out of a marker. */
export async function releaseFiles(marker: Marker, names: ReadonlySet<string>): Promise<void> {
  const files = marker.files.difference(names);
  const path = marker.path.endsWith(PARTIAL) ? marker.path : marker.path + PARTIAL;
  if (files.size > 0) await writeMarker({ ...marker, path, files });
  if (files.size === 0 || path !== marker.path) discard(marker.path);
}
