// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decodes the protobuf message `cosi.resource.Resource` without copying its spec. @module */

import { CodedError } from "../../base/errors.ts";
import type { Instant, Metadata, Phase } from "../resource.ts";
import { BYTES, joinPieces, ProtoReader, VARINT } from "./proto_bytes.ts";
import { EMPTY_LIST, EMPTY_RECORD } from "./tombstone.ts";

/** The decoded parts of a resource. The spec is given by offsets and is not copied. */
export interface ParsedResource {
  readonly metadata: Metadata;
  readonly specStart: number;
  readonly specEnd: number;
  readonly hasText: boolean;
}

/** Parses a version: a decimal number, or the text `undefined`, which gives 0. */
function parseVersion(text: string): number {
  if (text === "undefined") return 0;
  let version = 0;
  for (let i = 0; i < text.length; i++) {
    const digit = text.charCodeAt(i) - 0x30;
    version = digit >= 0 && digit <= 9 ? version * 10 + digit : NaN;
  }
  if (text === "" || !Number.isSafeInteger(version)) {
    throw new CodedError(
      "invalidArgument",
      `Metadata version must be "undefined" or a decimal number: got ${
        JSON.stringify(text.slice(0, 64))
      }`,
    );
  }
  return version;
}

/** Reads a phase. */
export function parsePhase(text: string): Phase {
  if (text === "running" || text === "tearingDown") return text;
  throw new CodedError(
    "invalidArgument",
    `Resource metadata: Phase must be "running" or "tearingDown": got ${
      JSON.stringify(text.slice(0, 64))
    }`,
  );
}

/** Reads a timestamp and merges it with `before`, an earlier occurrence of the same field. */
function readInstant(reader: ProtoReader, before: Instant | undefined): Instant {
  const outer = reader.enter();
  let seconds = before?.seconds ?? 0n;
  let nanos = before?.nanos ?? 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === (1 << 3 | VARINT)) seconds = reader.varint64();
    else if (tag === (2 << 3 | VARINT)) nanos = reader.int32();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return sharedInstant(seconds, Math.max(0, nanos));
}

/**
 * Recently read instants, by a hash of their nanoseconds. A resource's instants are often equal.
 */
const instants: Instant[] = new Array(64).fill({ seconds: 0n, nanos: 0 });

function sharedInstant(seconds: bigint, nanos: number): Instant {
  // Most times are whole milliseconds, so the hash must mix all bits.
  const place = Math.imul(nanos, 0x9e3779b1) >>> 26;
  const known = instants[place];
  if (known?.nanos === nanos && known.seconds === seconds) return known;
  return instants[place] = { seconds, nanos };
}

function readEntry(reader: ProtoReader, into: Record<string, string>): void {
  const outer = reader.enter();
  let key = "";
  let value = "";
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === (1 << 3 | BYTES)) key = reader.word();
    else if (tag === (2 << 3 | BYTES)) value = reader.string();
    else reader.skip(tag);
  }
  reader.leave(outer);
  if (key === "__proto__") {
    // An assignment would call the prototype setter, and the entry would be lost.
    Object.defineProperty(into, key, {
      value,
      enumerable: true,
      configurable: true,
      writable: true,
    });
  } else into[key] = value;
}

/** Reads metadata up to the reader's end. */
function readMetadata(reader: ProtoReader): Metadata {
  let namespace = "", type = "", id = "", version = "", owner = "", phase = "";
  let created: Instant | undefined;
  let updated: Instant | undefined;
  let finalizers: string[] | undefined;
  let labels: Record<string, string> | undefined;
  let annotations: Record<string, string> | undefined;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if ((tag & 7) !== BYTES) {
      reader.skip(tag);
      continue;
    }
    switch (tag >>> 3) {
      case 1:
        namespace = reader.word();
        break;
      case 2:
        type = reader.word();
        break;
      case 3:
        id = reader.string();
        break;
      case 4:
        version = reader.word();
        break;
      case 5:
        owner = reader.word();
        break;
      case 6:
        phase = reader.word();
        break;
      case 7:
        created = readInstant(reader, created);
        break;
      case 8:
        updated = readInstant(reader, updated);
        break;
      case 9:
        (finalizers ??= []).push(reader.word());
        break;
      case 10:
        readEntry(reader, labels ??= {});
        break;
      case 11:
        readEntry(reader, annotations ??= {});
        break;
      default:
        reader.skip(tag);
    }
  }
  return {
    namespace,
    type,
    id,
    version: parseVersion(version),
    owner,
    phase: parsePhase(phase),
    created,
    updated,
    finalizers: finalizers ?? EMPTY_LIST,
    labels: labels ?? EMPTY_RECORD,
    annotations: annotations ?? EMPTY_RECORD,
  };
}

/** The location of the encoded metadata. Decoding waits, because the field may occur again. */
interface MetadataBytes {
  start: number;
  end: number;
  /** The concatenated bytes, if the field occurred more than once. */
  joined: Uint8Array | undefined;
}

/**
 * Decodes the resource from the reader's position to its end. Offsets refer to the reader's buffer.
 *
 * Throws `invalidArgument` for malformed bytes, missing metadata or spec, or an invalid version or
 * phase.
 */
export function readResource(reader: ProtoReader): ParsedResource {
  const { found: { start, end, joined }, specStart, specEnd, textAt } = readParts(reader);
  const metadata = readMetadata(
    joined === undefined ? new ProtoReader(reader.buffer, start, end) : new ProtoReader(joined),
  );
  return { metadata, specStart, specEnd, hasText: textAt >= 0 };
}

/** Reads the YAML spec of the resource at the reader's position. Rejects invalid UTF-8. */
export function readYamlSpec(reader: ProtoReader): string {
  const { textAt } = readParts(reader);
  if (textAt < 0) return "";
  reader.at = textAt;
  return reader.string();
}

/** `textAt` is the position of the YAML spec, or -1 if that is empty. */
function readParts(
  reader: ProtoReader,
): { found: MetadataBytes; specStart: number; specEnd: number; textAt: number } {
  const found: MetadataBytes = { start: -1, end: -1, joined: undefined };
  let specStart = 0;
  let specEnd = 0;
  let textAt = -1;
  let hasSpec = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === (1 << 3 | BYTES)) findMetadata(reader, found);
    else if (tag === (2 << 3 | BYTES)) {
      const outer = reader.enter();
      hasSpec = true;
      for (let inner = reader.tag(); inner !== 0; inner = reader.tag()) {
        if (inner === (1 << 3 | BYTES)) {
          specEnd = reader.fieldEnd();
          specStart = reader.at;
          reader.at = specEnd;
        } else if (inner === (2 << 3 | BYTES)) {
          const { at } = reader;
          const end = reader.fieldEnd();
          textAt = end > reader.at ? at : -1;
          reader.at = end;
        } else reader.skip(inner);
      }
      reader.leave(outer);
    } else reader.skip(tag);
  }
  if (found.start < 0) throw new CodedError("invalidArgument", "Resource has no metadata");
  if (!hasSpec) throw new CodedError("invalidArgument", "Resource has no spec");
  return { found, specStart, specEnd, textAt };
}

function findMetadata(reader: ProtoReader, found: MetadataBytes): void {
  const end = reader.fieldEnd();
  const start = reader.at;
  reader.at = end;
  if (found.start >= 0) {
    const before = found.joined ?? reader.buffer.subarray(found.start, found.end);
    found.joined = joinPieces(before, reader.buffer.subarray(start, end));
  }
  found.start = start;
  found.end = end;
}
