// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Passes write batches to the SQLite worker thread through shared memory. A message between
 * sleeping threads takes about 80 µs each way; a wake-up through shared memory takes a third of
 * that.
 *
 * All other requests use messages. The worker cannot receive them while it waits on the shared
 * memory, so a counter there tells it to return to its event loop.
 *
 * @module
 */

import { encodeEpochs } from "../epochs.ts";
import type { FileBatch } from "./file.ts";
import type { StoreBatch } from "../../state/store.ts";

/** Large enough for a batch of a few hundred typical resources. */
export const MAILBOX_BYTES = 1 << 20;

/** The indexes of the 32-bit control words at the start of the shared memory. */
const WORD = {
  /** Incremented for each new batch or message. The worker waits on this word. */
  turn: 0,
  /** How many messages were posted. */
  posted: 1,
  /** 1 while a batch waits to be committed. */
  commit: 2,
  /** The total length of the encoded resources, in bytes. */
  wires: 3,
  /** The length of the text: first the batch header after the resources, then the reply (or 0). */
  text: 4,
} as const;

const HEAD_BYTES = 32;

/**
 * After this many ms, the worker waits in its event loop instead, so that garbage collection can
 * run.
 */
const MAX_BLOCKING_WAIT_MS = 100;

/** The header of a batch. The encoded resources are stored separately, back to back. */
interface Head {
  readonly revision: number;
  /** In base64. */
  readonly epochs?: string | undefined;
  readonly keyRotated: boolean;
  /** Namespace, type, ID, revision, whether the record exists, encoded length (-1 to delete). */
  readonly changes: readonly (readonly [string, string, string, number, boolean, number])[];
}

function words(memory: SharedArrayBuffer): Int32Array<SharedArrayBuffer> {
  return new Int32Array(memory, 0, HEAD_BYTES / 4);
}

function headOf({ changes, revision, epochs, keyRotated = false }: StoreBatch): string {
  const head: Head = {
    revision,
    epochs: epochs && encodeEpochs(epochs).toBase64(),
    keyRotated,
    changes: changes.map(({ ref: { namespace, type, id }, resource, revision, storedVersion }) => [
      namespace,
      type,
      id,
      revision,
      storedVersion > 0,
      resource?.wire.length ?? -1,
    ]),
  };
  return JSON.stringify(head);
}

/** Writes a batch to `memory`, or to a new buffer if it does not fit. Returns the buffer used. */
export function writeBatch(memory: SharedArrayBuffer, batch: StoreBatch): SharedArrayBuffer {
  const head = headOf(batch);
  let wires = 0;
  for (const { resource } of batch.changes) wires += resource?.wire.length ?? 0;
  // A character of text takes three bytes at most.
  const needed = HEAD_BYTES + wires + 3 * head.length;
  const used = needed <= memory.byteLength ? memory : new SharedArrayBuffer(needed);
  const bytes = new Uint8Array(used, HEAD_BYTES);
  let at = 0;
  for (const { resource } of batch.changes) {
    if (resource === undefined) continue;
    bytes.set(resource.wire, at);
    at += resource.wire.length;
  }
  const { written } = new TextEncoder().encodeInto(head, bytes.subarray(at));
  const control = words(used);
  control[WORD.wires] = at;
  control[WORD.text] = written;
  return used;
}

/** Reads the batch that {@linkcode writeBatch} has written. */
export function readBatch(memory: SharedArrayBuffer): FileBatch {
  const control = words(memory);
  const [length = 0, text = 0] = [control[WORD.wires], control[WORD.text]];
  // Copy: ciphers reject shared memory, and the next batch reuses it.
  const bytes = new Uint8Array(memory, HEAD_BYTES).slice(0, length + text);
  const head: Head = JSON.parse(new TextDecoder().decode(bytes.subarray(length)));
  let at = 0;
  return {
    revision: head.revision,
    epochs: head.epochs === undefined ? undefined : Uint8Array.fromBase64(head.epochs),
    keyRotated: head.keyRotated,
    changes: head.changes.map(([namespace, type, id, revision, exists, size]) => {
      const wire = size < 0 ? undefined : bytes.subarray(at, at + size);
      at += Math.max(0, size);
      return { namespace, type, id, wire, revision, exists };
    }),
  };
}

/** The main thread's side of the mailbox. */
export class MailboxCaller {
  readonly memory = new SharedArrayBuffer(MAILBOX_BYTES);
  readonly #words = words(this.memory);

  /** Wakes the worker for a message that is being posted. */
  notePosted(): void {
    Atomics.add(this.#words, WORD.posted, 1);
    this.#wake();
  }

  /** Asks the worker to commit the batch in memory. Resolves with the reply, "" for success. */
  async commit(): Promise<string> {
    Atomics.store(this.#words, WORD.commit, 1);
    this.#wake();
    // A late notification for the previous batch can wake this thread too early.
    do {
      await Atomics.waitAsync(this.#words, WORD.commit, 1).value;
    } while (Atomics.load(this.#words, WORD.commit) === 1);
    const length = this.#words[WORD.text] ?? 0;
    return new TextDecoder().decode(new Uint8Array(this.memory, HEAD_BYTES, length));
  }

  #wake(): void {
    Atomics.add(this.#words, WORD.turn, 1);
    Atomics.notify(this.#words, WORD.turn);
  }
}

/**
 * The worker's side of the mailbox: commits batches until a message needs to be handled.
 *
 * @param handled The number of messages handled so far.
 * @param commit Commits the batch in the memory and returns the reply, "" for success.
 */
export async function serveMailbox(
  memory: SharedArrayBuffer,
  handled: number,
  commit: (memory: SharedArrayBuffer) => string,
): Promise<void> {
  const control = words(memory);
  let loopMs = performance.now();
  for (;;) {
    const turn = Atomics.load(control, WORD.turn);
    // A thread in its event loop can handle a message before it is counted.
    if (Atomics.load(control, WORD.posted) > handled) return;
    if (Atomics.load(control, WORD.commit) === 0) {
      const leftMs = loopMs + MAX_BLOCKING_WAIT_MS - performance.now();
      if (Atomics.wait(control, WORD.turn, turn, leftMs) === "timed-out") {
        await Atomics.waitAsync(control, WORD.turn, turn).value;
        loopMs = performance.now();
      }
      continue;
    }
    const reply = commit(memory);
    const { written } = new TextEncoder().encodeInto(reply, new Uint8Array(memory, HEAD_BYTES));
    control[WORD.text] = written;
    Atomics.store(control, WORD.commit, 0);
    Atomics.notify(control, WORD.commit);
  }
}
