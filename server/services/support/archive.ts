// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds a zip file in memory, up to a size limit. @module */

import { Buffer } from "node:buffer";
import { promisify } from "node:util";
import { crc32, deflateRaw } from "node:zlib";
import { Uint8ArrayReader, Uint8ArrayWriter, ZipWriter } from "@zip.js/zip.js/lib/zip-core.js";
import { CodedError } from "../../../lib/base/errors.ts";

/** Without ZIP64, the file count is a 16-bit number. */
const MAX_FILES = 65_000;

/** The header size of one file, excluding its name, which is stored twice. */
const HEADER_BYTES = 100;

/** A zip archive that is being built. */
export class Archive {
  readonly #zip = new ZipWriter(new Uint8ArrayWriter(), {
    useWebWorkers: false,
    extendedTimestamp: false,
  });
  #bytes = 0;
  #files = 0;

  /**
   * Adds a file. Machines and users choose parts of the path, so each part is escaped to prevent
   * path traversal.
   *
   * @throws CodedError `resourceExhausted` if the file would make the archive exceed `limitBytes`.
   */
  async add(path: readonly string[], text: string, limitBytes = Infinity): Promise<void> {
    const filename = path.map((part) =>
      encodeURIComponent(part.toWellFormed()).slice(-250).replace(/^\./, "%2E")
    ).join("/");
    const plain = Buffer.from(text);
    const packed = await promisify(deflateRaw)(plain);
    const bytes = this.#bytes + packed.length + HEADER_BYTES + 2 * filename.length;
    if (bytes > limitBytes || (this.#files >= MAX_FILES && limitBytes < Infinity)) {
      throw new CodedError(
        "resourceExhausted",
        "Left out: the bundle is full (this file would exceed the size or file count limit of a support bundle)",
        {
          details: { isFull: true },
        },
      );
    }
    this.#bytes = bytes;
    this.#files++;
    // The data is compressed in advance, because its compressed size decides whether it fits.
    await this.#zip.add(filename, new Uint8ArrayReader(new Uint8Array(packed)), {
      passThrough: true,
      compressionMethod: 8,
      uncompressedSize: plain.length,
      signature: crc32(plain),
    });
  }

  /** Ends the archive and returns it. */
  finish(): Promise<Uint8Array> {
    return this.#zip.close();
  }
}
