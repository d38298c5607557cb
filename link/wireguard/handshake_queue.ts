// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Queues handshake initiations, so that a flood of them never delays data packets.
 *
 * Processing an initiation costs a thousand times more than rejecting it, so the queue is processed
 * in time slices between packets. When the oldest entry has waited too long, the device is
 * overloaded: it then accepts only senders with a valid cookie, and serves them first.
 *
 * A sender has one handshake at a time. Its newest initiation is therefore tried first, and the
 * others are dropped once a handshake message from its endpoint proves authentic. Until then they
 * stay, so that a forged source address displaces nothing.
 *
 * @module
 */

import { Slab } from "../../lib/base/slab.ts";
import type { Source } from "./cookies.ts";
import { TokenBucket } from "./token_bucket.ts";

/**
 * The capacity of each queue (with and without a cookie). It is enough for 5,000 machines that
 * reconnect at once.
 */
const QUEUE_LIMIT = 8192;
/**
 * The limit per address for initiations with a valid cookie: half the queue, so that one sender
 * cannot starve all others.
 */
const SOURCE_LIMIT = QUEUE_LIMIT / 2;
/** Initiators retry after 5 s, and a response needs some of that time to reach them. */
const STALE_MS = 4700;
/**
 * The queueing delay that counts as overload. It is just below the 5 s retry interval, because a
 * machine that gets a cookie retries only after those 5 s: a mass reconnect is better served from
 * the queue while the device can keep up. A flood fills the queue much earlier.
 */
const OVERLOAD_MS = 4000;
/**
 * The rate limits of cookie replies: for hosts where a peer has been seen, and for all other hosts.
 */
const KNOWN_HOSTS = { perSecond: 2000, burst: 400 } as const;
const OTHER_HOSTS = { perSecond: 200, burst: 100 } as const;

/** A waiting initiation. */
export interface WaitingInitiation {
  readonly message: Uint8Array;
  readonly source: Source;
  readonly receivedMs: number;
}

interface Entry extends WaitingInitiation {
  readonly sender: Sender;
  isTaken: boolean;
  /** Whether a newer initiation of its sender was tried in its turn. That happens only once. */
  hasYielded: boolean;
}

/** An endpoint with queued initiations. */
interface Sender {
  readonly key: string;
  newest: Entry | undefined;
  count: number;
}

/** The queue of initiations. "Proven" initiations carry a valid cookie. */
export class HandshakeQueue {
  readonly #unproven = new Fifo<Entry>();
  readonly #proven = new Fifo<Entry>();
  /** A slab suits the queued messages, because they all live for only a few seconds. */
  readonly #slab = new Slab();
  readonly #perSource = new Map<string, number>();
  readonly #senders = new Map<string, Sender>();
  #isOverloaded = false;
  readonly #knownCookies = new TokenBucket(KNOWN_HOSTS);
  readonly #otherCookies = new TokenBucket(OTHER_HOSTS);

  /** The number of queued initiations. */
  get length(): number {
    return this.#unproven.length + this.#proven.length;
  }

  /** Whether the device is overloaded, so that senders must present a cookie. */
  isOverloaded(nowMs: number): boolean {
    const oldest = this.#unproven.first;
    if (oldest === undefined) {
      this.#isOverloaded = false;
    } else if (nowMs - oldest.receivedMs > OVERLOAD_MS || this.#unproven.length >= QUEUE_LIMIT) {
      this.#isOverloaded = true;
    }
    return this.#isOverloaded;
  }

  /** Takes a token from the cookie rate limit. Returns false if none is left. */
  takeCookie(isKnownHost: boolean, nowMs: number): boolean {
    return (isKnownHost ? this.#knownCookies : this.#otherCookies).take(nowMs);
  }

  /** Queues a copy of an initiation. Returns false if a limit is reached. */
  add(message: Uint8Array, source: Source, receivedMs: number, isProven: boolean): boolean {
    const queue = isProven ? this.#proven : this.#unproven;
    if (queue.length >= QUEUE_LIMIT) return false;
    if (isProven) {
      const count = this.#perSource.get(source.hostname) ?? 0;
      if (count >= SOURCE_LIMIT) return false;
      this.#perSource.set(source.hostname, count + 1);
    }
    const key = keyOf(source);
    const sender = this.#senders.get(key) ?? { key, newest: undefined, count: 0 };
    this.#senders.set(key, sender);
    sender.count++;
    sender.newest = {
      message: this.#slab.copy(message, 0, message.length),
      source,
      receivedMs,
      sender,
      isTaken: false,
      hasYielded: false,
    };
    queue.push(sender.newest);
    return true;
  }

  /** Drops the queued initiations of an endpoint, after an authentic handshake message from it. */
  dropFrom(source: Source): void {
    this.#senders.delete(keyOf(source));
  }

  /** Returns the next initiation whose sender may still wait for the response. */
  take(nowMs: number): WaitingInitiation | undefined {
    while (true) {
      const queue = this.#proven.length > 0 ? this.#proven : this.#unproven;
      const oldest = queue.first;
      if (oldest === undefined) return undefined;
      const { newest = oldest } = oldest.sender;
      if (newest !== oldest && !oldest.hasYielded && this.#isAwaited(newest, nowMs)) {
        oldest.hasYielded = newest.isTaken = true;
        return newest;
      }
      // In an overload the newest goes first, because the sender of the oldest is about to retry.
      const next = (nowMs - oldest.receivedMs > OVERLOAD_MS ? queue.pop() : queue.shift()) ??
        oldest;
      const isAwaited = this.#isAwaited(next, nowMs);
      this.#release(next, queue === this.#proven);
      if (isAwaited) return next;
    }
  }

  #isAwaited({ isTaken, receivedMs, sender }: Entry, nowMs: number): boolean {
    return !isTaken && nowMs - receivedMs < STALE_MS && this.#senders.get(sender.key) === sender;
  }

  #release(entry: Entry, isProven: boolean): void {
    const { sender, source: { hostname } } = entry;
    entry.isTaken = true;
    if (--sender.count === 0 && this.#senders.get(sender.key) === sender) {
      this.#senders.delete(sender.key);
    }
    if (!isProven) return;
    const count = (this.#perSource.get(hostname) ?? 1) - 1;
    if (count > 0) this.#perSource.set(hostname, count);
    else this.#perSource.delete(hostname);
  }
}

function keyOf({ hostname, port }: Source): string {
  return `${hostname} ${port}`;
}

/** A queue whose `shift` does not move the rest each time. */
class Fifo<T> {
  #items: T[] = [];
  #from = 0;

  get length(): number {
    return this.#items.length - this.#from;
  }

  get first(): T | undefined {
    return this.#items[this.#from];
  }

  push(item: T): void {
    this.#items.push(item);
  }

  pop(): T | undefined {
    return this.length > 0 ? this.#items.pop() : undefined;
  }

  shift(): T | undefined {
    const item = this.#items[this.#from];
    if (item === undefined) return undefined;
    this.#from++;
    if (this.#from > 1024 || this.#from === this.#items.length) {
      this.#items = this.#items.slice(this.#from);
      this.#from = 0;
    }
    return item;
  }
}
