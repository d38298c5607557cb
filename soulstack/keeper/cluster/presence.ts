// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks which Keeper instances and agents are online, as leases in Redis. Renewing a lease also
 * creates it, so the data returns by itself after Redis loses it.
 *
 * @module
 */

import type { Redis } from "ioredis";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";

const INSTANCE = "keeper:instance:";
const SEEN_MS = 7 * 86_400_000;
const HOSTS_AT_ONCE = 1000;
const WATCH_ROUNDS = 10;

/**
 * Arguments: instance ID, lifetime, and pairs of SID and time. Returns the hosts that another live
 * instance owns.
 */
const ACQUIRE_LEASES_SCRIPT = `
local refused = {}
for at = 3, #ARGV, 2 do
  local key = "soul:" .. ARGV[at]
  local holder = redis.call("GET", key .. ":lock")
  if holder and holder ~= ARGV[1] and redis.call("EXISTS", "${INSTANCE}" .. holder) == 1 then
    refused[#refused + 1] = ARGV[at]
  else
    redis.call("SET", key .. ":lock", ARGV[1], "PX", ARGV[2])
    redis.call("SET", key .. ":seen", ARGV[at + 1] .. " " .. ARGV[1], "PX", ${SEEN_MS})
  end
end
return refused`;

const RELEASE = `if redis.call("GET", KEYS[1]) == ARGV[1] then redis.call("DEL", KEYS[1]) end`;

export class Presence {
  /**
   * Identifies this process, to distinguish it from an earlier process with the same instance ID.
   */
  readonly holder: string;
  readonly #redis: Redis;
  readonly #kid: string;
  readonly #leaseMs: number;

  constructor(redis: Redis, kid: string, leaseMs: number) {
    [this.#redis, this.#kid, this.#leaseMs] = [redis, kid, leaseMs];
    this.holder = `${kid} ${crypto.randomUUID()}`;
  }

  /**
   * Waits for the lease of a killed process to expire. A lease that is renewed belongs to a
   * duplicate instance.
   */
  async enter(log: Logger): Promise<void> {
    const key = INSTANCE + this.#kid;
    for (
      let before = Infinity;
      !await this.#redis.set(key, this.holder, "PX", this.#leaseMs, "NX");
    ) {
      const leftMs = await this.#redis.pttl(key);
      if (leftMs > before || leftMs === -1) {
        throw new CodedError(
          "alreadyExists",
          `Cannot start: a Keeper with kid "${this.#kid}" is running; give each instance a unique kid (instance ID)`,
        );
      }
      if (before === Infinity) {
        log.info("waiting for the lease of the previous Keeper process with this ID to expire", {
          durationMs: leftMs,
        });
      }
      before = leftMs;
      await systemClock.sleep(this.#leaseMs / 30);
    }
  }

  async stay(): Promise<void> {
    await this.#redis.set(INSTANCE + this.#kid, this.holder, "PX", this.#leaseMs);
  }

  async leave(): Promise<void> {
    await this.#redis.eval(RELEASE, 1, INSTANCE + this.#kid, this.holder);
  }

  /** Acquires or renews the leases of hosts. Returns the hosts that another instance owns. */
  async hold(seen: readonly (readonly [sid: string, atMs: number])[]): Promise<string[]> {
    const refused: string[] = [];
    for (let at = 0; at < seen.length; at += HOSTS_AT_ONCE) {
      refused.push(
        ...await this.#redis.eval(
          ACQUIRE_LEASES_SCRIPT,
          0,
          this.#kid,
          2 * this.#leaseMs,
          ...seen.slice(at, at + HOSTS_AT_ONCE).flat(),
        ) as string[],
      );
    }
    return refused;
  }

  async release(sid: string): Promise<void> {
    await this.#redis.eval(RELEASE, 1, `soul:${sid}:lock`, this.#kid);
  }

  /** Returns the hosts that are connected to a live instance. */
  async online(sids: readonly string[]): Promise<Set<string>> {
    const holders = await this.#read(sids, (sid) => `soul:${sid}:lock`);
    const alive = await this.#read([...new Set(holders.values())], (kid) => INSTANCE + kid);
    return new Set(sids.filter((sid) => alive.has(holders.get(sid) ?? "")));
  }

  async lastSeen(sids: readonly string[]): Promise<Map<string, { atMs: number; kid: string }>> {
    const texts = await this.#read(sids, (sid) => `soul:${sid}:seen`);
    return new Map(
      [...texts].map((
        [sid, text],
      ) => [sid, { atMs: parseInt(text), kid: text.split(" ")[1] ?? "" }]),
    );
  }

  async instances(): Promise<string[]> {
    const keys = await Array.fromAsync<string[]>(
      this.#redis.scanStream({ match: `${INSTANCE}*`, count: 5000 }),
    );
    return [...new Set(keys.flat())].map((key) => key.slice(INSTANCE.length)).sort();
  }

  /**
   * Like `instances`, but watches for the length of a lease: after Redis has lost its data, an
   * instance has no lease until its next renewal. It misses an instance that cannot reach Redis.
   */
  async watchInstances(): Promise<string[]> {
    const marker = `keeper:watch:${this.holder}`;
    await this.#redis.set(marker, "", "PX", 10 * this.#leaseMs);
    for (let round = 0; round < WATCH_ROUNDS; round++) {
      const found = await this.instances();
      if (found.length > 0) return found;
      await systemClock.sleep(this.#leaseMs / WATCH_ROUNDS);
    }
    const found = await this.instances();
    if (await this.#redis.del(marker) === 1) return found;
    throw new CodedError(
      "unavailable",
      "Cannot tell which Keepers are running, because Redis has just lost its data: try again",
    );
  }

  async #read(
    names: readonly string[],
    keyOf: (name: string) => string,
  ): Promise<Map<string, string>> {
    const values = names.length === 0 ? [] : await this.#redis.mget(names.map(keyOf));
    return new Map(names.flatMap((name, index) => values[index] ? [[name, values[index]]] : []));
  }
}
