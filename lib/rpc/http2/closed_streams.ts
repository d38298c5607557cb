// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Remembers recently closed HTTP/2 streams.
 *
 * Late frames on a stream that this side reset must be ignored. On a stream that ended normally
 * they are a protocol error (RFC 9113 §5.1).
 *
 * @module
 */

const REMEMBERED = 128;

/** The maximum number of excused resets: as many streams as a client may have open at once. */
const MAX_EXCUSED = 1000;

/** Remembers the latest streams of a connection that are over. */
export class ClosedStreams {
  #reset: number[] | undefined;
  #finished: number[] | undefined;
  /** Resets that do not count as a flood: the peer may have sent them before the reply ended. */
  #excused = 0;

  /** Remembers a stream; `byUs` when this side has reset it. */
  add(id: number, byUs: boolean, answered: boolean): void {
    if (answered && this.#excused < MAX_EXCUSED) this.#excused++;
    const list = byUs ? this.#reset ??= [] : this.#finished ??= [];
    list.push(id);
    if (list.length > REMEMBERED) list.splice(0, REMEMBERED / 2);
  }

  /** Uses up one excused reset. Returns false if none is left. */
  excusesReset(): boolean {
    if (this.#excused === 0) return false;
    this.#excused--;
    return true;
  }

  /** Whether this side reset the stream, so that frames for it may still be in flight. */
  mayReceive(id: number): boolean {
    return this.#reset?.includes(id) ?? false;
  }

  /** Whether a stream is known to have ended by itself or by the peer. */
  isFinished(id: number): boolean {
    return this.#finished?.includes(id) ?? false;
  }

  /** Records that the peer also reset the stream, so no more of its frames can be in flight. */
  notePeerReset(id: number): void {
    const at = this.#reset?.indexOf(id) ?? -1;
    if (at >= 0) this.#reset?.splice(at, 1);
  }
}
