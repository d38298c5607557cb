// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Replaces the `source` of `core.file.copied` and `core.directory.copied` with the bytes of the
 * files, or with their checksums if they are too large for a request.
 *
 * @module
 */

import { join, normalize } from "node:path/posix";
import { formatError } from "../../../lib/base/errors.ts";
import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { sourceError, type SourcePosition } from "../finding.ts";
import { formatStream, MAX_INLINE_MIB } from "../modules/file_streams.ts";
import { decodeText, type Sources } from "./sources.ts";
import { StaticFile } from "./static_files.ts";

/** A source that was found and is within the limits. Returns the parameters that replace it. */
export type CopiedSource = () => ValueMap;

function refuse(place: SourcePosition, path: string, reason: string): never {
  throw sourceError(place, "io_error", `Cannot copy ${JSON.stringify(path)}: ${reason}`);
}

function locate(
  sources: Sources,
  folders: readonly string[],
  name: string,
  place: SourcePosition,
): string {
  if (!/^files(\/|$)/.test(normalize(name)) || name.split("/").includes("..")) {
    throw sourceError(
      place,
      "module_param_invalid",
      `A source must be a path below files/, without "..": got ${JSON.stringify(name)}`,
    );
  }
  const paths = folders.map((folder) => join(folder, name).replace(/\/$/, ""));
  for (const path of paths) {
    if (sources.files.has(path) || sources.namesIn(path).length > 0) return path;
    for (let above = path; above.includes("/");) {
      const fault = sources.files.get(above = above.slice(0, above.lastIndexOf("/")));
      if (fault instanceof Error) refuse(place, above, fault.message);
    }
  }
  return refuse(place, name, `it is missing or an empty folder; create ${paths.join(" or ")}`);
}

const encoded = new WeakMap<Uint8Array, string>();

function base64Of(bytes: Uint8Array): string {
  const text = encoded.get(bytes) ?? bytes.toBase64();
  encoded.set(bytes, text);
  return text;
}

function contentOf(bytes: Uint8Array): ValueMap {
  // JSON escapes could make control characters or a large text exceed the size of a request.
  const text = decodeText(bytes);
  return typeof text === "string" && !/[^\P{Cc}\t\n\r]/u.test(text) && bytes.length < 1 << 20
    ? { content: text }
    : { content_base64: base64Of(bytes) };
}

/**
 * Finds a file or a directory in the first of `folders` that has it. Reads no content yet.
 *
 * @throws SourceError
 */
export function findCopiedSource(
  sources: Sources,
  folders: readonly string[],
  { name, isDirectory, place }: { name: string; isDirectory: boolean; place: SourcePosition },
): CopiedSource {
  const root = locate(sources, folders, name, place);
  const isFile = sources.files.has(root);
  const files = (isFile ? [root] : sources.filesBelow(root)).map((path) => {
    const file = sources.files.get(path);
    if (file instanceof StaticFile) return { path, name: path.slice(root.length + 1), file };
    return refuse(place, path, file instanceof Error ? file.message : "it is a source file");
  });
  if (isFile === isDirectory) {
    const kind = isFile ? "file" : "directory";
    refuse(place, root, `it is a ${kind}, so use core.${kind}.copied`);
  }
  const size = files.reduce((sum, { file }) => sum + file.size, 0);
  const isStreamed = size > MAX_INLINE_MIB << 20 || files.some(({ file }) => file.onDisk);
  const readEach = <T>(read: (file: StaticFile) => T): [name: string, value: T][] =>
    files.map(({ path, name, file }) => {
      try {
        return [name, read(file)];
      } catch (error) {
        return refuse(place, path, formatError(error));
      }
    });
  const encodeFile = (file: StaticFile): ValueMap =>
    isStreamed ? { stream: formatStream(file) } : contentOf(file.read());
  const encode = (): ValueMap => {
    if (isFile) return readEach(encodeFile)[0]?.[1] ?? {};
    const executables = files.filter(({ file }) => file.isExecutable).map(({ name }) => name);
    return isStreamed
      ? { files: {}, streams: Object.fromEntries(readEach(formatStream)), executables }
      : { files: Object.fromEntries(readEach((file) => base64Of(file.read()))), executables };
  };
  // Every host gets the same bytes, even if a file changes on disk during the run.
  let params: ValueMap | undefined;
  return () => params ??= encode();
}
