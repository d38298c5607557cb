// SPDX-License-Identifier: AGPL-3.0-or-later

/** A zip file in memory that stays below a size. @module */

import { Buffer } from "node:buffer";
import { promisify } from "node:util";
import { crc32, deflateRaw } from "node:zlib";
import { Zip, type ZipInputFile } from "fflate";
import { CodedError } from "../../base/errors.ts";

/** A zip without extensions counts its files in 16 bits. */
const MAX_FILES = 65_000;

/** The headers of one file besides its name, which stands in two of them. */
const HEADER_BYTES = 100;

/** The archive. */
export class Archive {
  readonly #parts: Uint8Array[] = [];
  readonly #zip = new Zip((error, part) => {
    if (error !== null) throw error;
    this.#parts.push(part);
  });
  #bytes = 0;
  #files = 0;

  /**
   * Adds a file. Machines and users choose parts of paths, which stay names wherever it is unpacked.
   *
   * @throws CodedError `resourceExhausted` when the archive would be larger than `limitBytes` with it.
   */
  async add(path: readonly string[], text: string, limitBytes = Infinity): Promise<void> {
    const filename = path.map((part) =>
      encodeURIComponent(part.toWellFormed()).slice(-250).replace(/^\./, "%2E")
    ).join("/");
    const plain = Buffer.from(text);
    const packed = await promisify(deflateRaw)(plain);
    const bytes = this.#bytes + packed.length + HEADER_BYTES + 2 * filename.length;
    if (bytes > limitBytes || (this.#files >= MAX_FILES && limitBytes < Infinity)) {
      throw new CodedError("resourceExhausted", "Left out: the bundle is full", {
        details: { isFull: true },
      });
    }
    this.#bytes = bytes;
    this.#files++;
    const file: ZipInputFile = { filename, size: plain.length, crc: crc32(plain), compression: 8 };
    this.#zip.add(file);
    file.ondata?.(null, new Uint8Array(packed), true);
  }

  /** Ends the archive and returns it. */
  finish(): Uint8Array {
    this.#zip.end();
    return Buffer.concat(this.#parts);
  }
}
