// SPDX-License-Identifier: AGPL-3.0-or-later

/** The agent executable that is uploaded to hosts. It is read and compressed at most once. @module */

import { Buffer } from "node:buffer";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { constants, crc32, createGzip, createZstdCompress } from "node:zlib";
import { archiveOf, openArchive, WHOLE_PROGRAM } from "../../lib/base/bundles.ts";

const BLOCK_BYTES = 1 << 20;

/** The program that decompresses an upload on the host. zstd needs a fifth of gzip's CPU time. */
export type Decompressor = "gzip" | "zstd";

/** The system that this program runs on, as `uname -sm` prints it, in lower case. */
export const OWN_SYSTEM = `${Deno.build.os} ${Deno.build.arch}`;

export interface ExecutableOptions {
  /** The only system that the file runs on, if that is known. */
  readonly system?: string;
  /** Keeps the bundles of all roles, which an installed executable needs. */
  readonly isWhole?: boolean;
}

/** Returns the size of a packed executable's runtime, and an archive with only its agent. */
function findAgent(file: Deno.FsFile): { runtimeBytes: number; archive: Uint8Array[] } | undefined {
  try {
    const { start, read } = openArchive(file);
    const agent = read("agent");
    return agent &&
      {
        runtimeBytes: start,
        archive: archiveOf({ [WHOLE_PROGRAM]: Buffer.from(agent).toString() }),
      };
  } catch {
    // The file was not made by the packer, so it is uploaded as it is.
    return undefined;
  }
}

export class AgentExecutable {
  readonly system: string | undefined;
  readonly #isWhole: boolean;
  readonly #compressed = new Map<Decompressor, Promise<Uint8Array>>();
  #id: Promise<string> | undefined;

  constructor(readonly path: string, { system, isWhole = false }: ExecutableOptions = {}) {
    [this.system, this.#isWhole] = [system, isWhole];
  }

  /** Whether a host has needed an upload. */
  get isUploaded(): boolean {
    return this.#compressed.size > 0;
  }

  /** Yields the content that a host gets. Each block is valid until the next is read. */
  async *#read(): AsyncGenerator<Uint8Array> {
    using file = await Deno.open(this.path);
    const agent = this.#isWhole ? undefined : findAgent(file);
    await file.seek(0, Deno.SeekMode.Start);
    const block = new Uint8Array(BLOCK_BYTES);
    for (let left = agent?.runtimeBytes ?? Infinity; left > 0;) {
      const count = await file.read(block.subarray(0, Math.min(left, BLOCK_BYTES)));
      if (count === null) break;
      yield block.subarray(0, count);
      left -= count;
    }
    yield* agent?.archive ?? [];
  }

  /**
   * Returns the size and checksum, which tell builds apart in a host's cache. They need not resist
   * forgery: only the user who runs the agent can write to that cache.
   */
  id(): Promise<string> {
    return this.#id ??= (async () => {
      let [size, sum] = [0, 0];
      for await (const block of this.#read()) {
        [size, sum] = [size + block.length, crc32(block, sum)];
      }
      return `${size}-${sum.toString(16)}`;
    })();
  }

  compress(decompressor: Decompressor): Promise<Uint8Array> {
    const compressed = this.#compressed.get(decompressor) ?? this.#compress(decompressor);
    this.#compressed.set(decompressor, compressed);
    return compressed;
  }

  async #compress(decompressor: Decompressor): Promise<Uint8Array> {
    const compressor = decompressor === "gzip"
      ? createGzip({ level: 1, chunkSize: BLOCK_BYTES })
      : createZstdCompress({
        chunkSize: BLOCK_BYTES,
        params: { [constants.ZSTD_c_compressionLevel]: 1, [constants.ZSTD_c_checksumFlag]: 1 },
      });
    const [bytes] = await Promise.all([
      buffer(compressor),
      pipeline(copies(this.#read()), compressor),
    ]);
    return bytes;
  }
}

async function* copies(blocks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for await (const block of blocks) yield block.slice();
}
