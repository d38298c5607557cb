// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the body of an HTTP/1.1 message as a stream. @module */

import { CodedError } from "../../base/errors.ts";
import type { FrameReader } from "../http2/frame_reader.ts";
import { type Framing, malformed, readUntil } from "./head.ts";

type Parts = AsyncGenerator<Uint8Array, void, undefined>;

// The limit for a chunk size line with its extensions, and for a trailer line.
const MAX_LINE_BYTES = 4096;
const MAX_TRAILERS = 32;

/**
 * Reads a body without its chunk framing and trailers. A part is never empty, and is valid only
 * until the next one is read. Throws `invalidArgument` for malformed chunks, and `unavailable` if
 * the connection ends early.
 */
export function readBody(reader: FrameReader, framing: Framing): Parts {
  if (framing === "chunked") return readChunks(reader);
  return readBytes(reader, framing === "close" ? Infinity : framing);
}

async function* readBytes(reader: FrameReader, length: number): Parts {
  for (let left = length; left > 0;) {
    if (reader.unreadBytes === 0 && (await reader.read()) === null) {
      if (length === Infinity) return;
      throw closedEarly();
    }
    const part = reader.unread.subarray(0, Math.min(left, reader.unreadBytes));
    reader.skip(part.length);
    left -= part.length;
    yield part;
  }
}

async function* readChunks(reader: FrameReader): Parts {
  for (;;) {
    const match = /^([0-9a-fA-F]{1,12})(?:;[\t -~]*)?$/.exec(await readLine(reader));
    if (match === null) throw malformed("a chunk has no size");
    const size = parseInt(match[1] ?? "", 16);
    if (size === 0) break;
    yield* readBytes(reader, size);
    if (await readLine(reader) !== "") throw malformed("a chunk is longer than its declared size");
  }
  for (let count = 0; await readLine(reader) !== ""; count++) {
    if (count === MAX_TRAILERS) throw malformed("it has too many trailers");
  }
}

async function readLine(reader: FrameReader): Promise<string> {
  const line = await readUntil(reader, "\r\n", MAX_LINE_BYTES);
  if (line === undefined) throw closedEarly();
  if (/[\r\n]/.test(line)) throw malformed("a line does not end with CRLF");
  return line;
}

function closedEarly(): CodedError {
  return new CodedError(
    "unavailable",
    "The remote side closed the connection in the middle of a message (an HTTP body)",
  );
}
