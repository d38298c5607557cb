// SPDX-License-Identifier: AGPL-3.0-or-later

/** A test double of a file that `deno compile --include` has embedded. @module */

import type { ArchiveFile } from "./bundles.ts";

/**
 * Unlike a file on disk, it subtracts an offset from its end, and a read past its end fails
 * (`cli/rt/file_system.rs` of Deno 2.9.5).
 */
export function openEmbeddedFile(content: Uint8Array): ArchiveFile {
  let position = 0;
  return {
    seekSync(offset, mode) {
      if (mode === Deno.SeekMode.End) return position = content.length - Number(offset);
      return position = Number(offset) + (mode === Deno.SeekMode.Current ? position : 0);
    },
    readSync(buffer) {
      if (position > content.length) throw new Deno.errors.UnexpectedEof("unexpected EOF");
      const part = content.subarray(position, position + buffer.length);
      buffer.set(part);
      position += part.length;
      return part.length || null;
    },
  };
}
