// SPDX-License-Identifier: AGPL-3.0-or-later

/** Answers the requests of agents for the parts of large files. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { formatError } from "../../lib/base/errors.ts";
import type {
  PluginChunkSchema,
  PluginRequest,
  RenderedTask,
} from "../../proto/gen/soul/keeper_pb.ts";
import { FILE_DOWNLOAD, streamsOf } from "../destiny/modules/file_streams.ts";
import type { Files } from "../destiny/source/sources.ts";
import { type ContentOnDisk, StaticFile } from "../destiny/source/static_files.ts";

/** A sender holds one part for each host that is receiving a file. */
const CHUNK_BYTES = 512 << 10;

/** A file stays open for this long after its last use, for the next hosts of a rolling run. */
const KEEP_OPEN_MS = 600_000;

export type Chunk = MessageInitShape<typeof PluginChunkSchema>;

/** Returns the file with a checksum, if the agent may have it. */
export type FindFile = (sha256: string) => StaticFile | undefined | Promise<StaticFile | undefined>;

/** An agent gets only those files of the run's sources that the tasks of its request name. */
export function fileFinder(sources: readonly Files[], tasks: readonly RenderedTask[]): FindFile {
  const sizes = new Map(tasks.flatMap(streamsOf).map(({ sha256, size }) => [sha256, size]));
  const files = sources.flatMap((each) => [...each.values()])
    .filter((file) => file instanceof StaticFile);
  const bySize = Map.groupBy(files, ({ size }): number | undefined => size);
  return (sha256) => bySize.get(sizes.get(sha256))?.find((file) => file.sha256 === sha256);
}

interface OpenFile {
  readonly file: Promise<Deno.FsFile>;
  timer?: ReturnType<typeof setTimeout>;
}

export class StreamedFiles implements Disposable {
  readonly #opened = new Map<ContentOnDisk["open"], OpenFile>();

  /** Never rejects. */
  async answer(
    { sha256, offset }: Pick<PluginRequest, "sha256" | "offset">,
    find: FindFile,
  ): Promise<Chunk> {
    try {
      const file = await find(sha256.slice(FILE_DOWNLOAD.length));
      if (file === undefined || offset > file.size) {
        return { sha256, offset, error: "No task of the request copies this content" };
      }
      const end = Math.min(offset + CHUNK_BYTES, file.size);
      const data = file.onDisk
        ? readRange(await this.#open(file.onDisk), file.onDisk.offset + offset, end - offset)
        : file.read().subarray(offset, end);
      // A file that has shrunk ends early, and the agent refuses its checksum.
      return { sha256, offset, data, isLast: end === file.size || data.length === 0 };
    } catch (error) {
      return { sha256, offset, error: formatError(error) };
    }
  }

  async #open({ open }: ContentOnDisk): Promise<Deno.FsFile> {
    const opened: OpenFile = this.#opened.get(open) ?? { file: open() };
    this.#opened.set(open, opened);
    try {
      const file = await opened.file;
      clearTimeout(opened.timer);
      opened.timer = setTimeout(() => this.#close(open), KEEP_OPEN_MS).unref();
      return file;
    } catch (error) {
      this.#opened.delete(open);
      throw error;
    }
  }

  #close(open: ContentOnDisk["open"]): void {
    const opened = this.#opened.get(open);
    this.#opened.delete(open);
    clearTimeout(opened?.timer);
    opened?.file.then((file) => file.close(), () => {});
  }

  [Symbol.dispose](): void {
    for (const open of this.#opened.keys()) this.#close(open);
  }
}

/** Synchronous, because all hosts share the position of the file. May return fewer bytes. */
function readRange(file: Deno.FsFile, offset: number, length: number): Uint8Array {
  const bytes = new Uint8Array(length);
  file.seekSync(offset, Deno.SeekMode.Start);
  return bytes.subarray(0, file.readSync(bytes) ?? 0);
}
