// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The worker thread that owns the SQLite state file. It compresses, encrypts and syncs records off
 * the main thread.
 *
 * @module
 */

import { CodedError, type ErrorCode, formatError } from "../../../base/errors.ts";
import { WORKER_READY } from "../../../base/worker.ts";
import { fieldSize, writeBytesField } from "../../state/proto_bytes.ts";
import { createCodec, type StateKeys } from "../codec.ts";
import { openNativeGcm } from "../gcm.ts";
import { markLostWrites } from "../restore_marker.ts";
import { type KindRow, SqliteFile } from "./file.ts";
import { readBatch, serveMailbox } from "./mailbox.ts";

/** A request from the main thread. */
export type SqliteRequest =
  | {
    readonly op: "open";
    readonly path: string;
    readonly keys: StateKeys | undefined;
    /** The shared memory that carries all later batches. */
    readonly memory: SharedArrayBuffer;
  }
  | { readonly op: "next" }
  | { readonly op: "types"; readonly types: readonly string[] }
  /** A batch that is too large for the shared mailbox, in a separate buffer. */
  | { readonly op: "commit"; readonly memory: SharedArrayBuffer }
  | { readonly op: "compact" }
  | { readonly op: "close" };

/** Resources concatenated in one buffer, each wrapped as field 1 of a message. */
export interface PackedResources {
  readonly lengths: Uint32Array;
  readonly wires: Uint8Array<ArrayBuffer>;
}

/** The content of the state file other than the resources. */
export interface FileHead {
  readonly format: number;
  readonly revision: number;
  readonly epochs: Uint8Array;
  readonly kinds: readonly KindRow[];
}

/** The answer to one request. */
export type SqliteReply =
  | { readonly ok: true; readonly value: FileHead | PackedResources | undefined }
  | ({ readonly ok: false } & SqliteFailure);

/** An error in a form that can be sent between threads. */
export interface SqliteFailure {
  readonly code: ErrorCode;
  readonly message: string;
}

/** The approximate number of resource bytes in one reply. */
const PIECE = 1 << 20;

function pack(wires: readonly Uint8Array[]): PackedResources {
  const lengths = Uint32Array.from(wires, (wire) => fieldSize(wire.length));
  const packed = new Uint8Array(lengths.reduce((sum, length) => sum + length, 0));
  let at = 0;
  for (const wire of wires) at = writeBytesField(packed, at, 1, wire);
  return { lengths, wires: packed };
}

let file: SqliteFile | undefined;
let memory: SharedArrayBuffer | undefined;

function opened(): SqliteFile {
  if (file === undefined) throw new CodedError("internal", "The state file is not open");
  return file;
}

function handle(request: SqliteRequest): FileHead | PackedResources | undefined {
  switch (request.op) {
    case "open":
      file = new SqliteFile(
        request.path,
        createCodec(request.keys, request.keys && openNativeGcm()),
        () => markLostWrites(request.path),
      );
      memory = request.memory;
      file.checkCounts();
      return file.head();
    case "next":
      return pack(opened().nextResources(PIECE));
    case "types":
      return pack(opened().resourcesOf(request.types));
    case "commit":
      opened().commit(readBatch(request.memory));
      return undefined;
    case "compact":
      opened().compact();
      return undefined;
    case "close":
      file?.close();
      memory = undefined;
      return undefined;
  }
}

function failureOf(error: unknown): SqliteFailure {
  const code = error instanceof CodedError ? error.code : "internal";
  return { code, message: formatError(error) };
}

function commit(memory: SharedArrayBuffer): string {
  try {
    opened().commit(readBatch(memory));
    return "";
  } catch (error) {
    return JSON.stringify(failureOf(error));
  }
}

function reply(request: SqliteRequest): SqliteReply {
  try {
    return { ok: true, value: handle(request) };
  } catch (error) {
    return { ok: false, ...failureOf(error) };
  }
}

function run(): void {
  const scope = self as unknown as {
    onmessage: (event: MessageEvent<SqliteRequest | null>) => void;
    postMessage(message: unknown, transfer?: Transferable[]): void;
  };
  let handled = 0;
  scope.onmessage = ({ data }) => {
    if (data === null) return;
    handled++;
    const answer = reply(data);
    const transfer = answer.ok && answer.value !== undefined && "wires" in answer.value
      ? [answer.value.wires.buffer]
      : [];
    scope.postMessage(answer, transfer);
    if (memory !== undefined) void serveMailbox(memory, handled, commit);
  };
  scope.postMessage(WORKER_READY);
}

// This module is an entry point: its import starts the worker, and only in a worker.
if ("WorkerGlobalScope" in globalThis) run();
