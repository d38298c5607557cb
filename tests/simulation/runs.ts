// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A seeded simulation of one Soul Stack run, executed by the real code of two Keeper instances.
 *
 * Instances crash between any two database calls. Calls fail, also after they took effect, or take
 * effect after their caller crashed. Leases are taken from live instances, streams break, messages
 * arrive twice and late, and each read of a secret gives a new value. On odd seeds hosts fail too.
 *
 * @module
 */

import { deepStrictEqual, ok, strictEqual } from "node:assert";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { exec, member, noop, orderOf, scenario } from "../../soulstack/destiny/testing.ts";
import { Driver } from "../../soulstack/keeper/ledger/driver.ts";
import type { Lease, Ledger } from "../../soulstack/keeper/ledger/ledger.ts";
import { Seal } from "../../soulstack/keeper/ledger/seal.ts";
import { Sender } from "../../soulstack/keeper/ledger/sender.ts";
import { RunHost } from "./run_host.ts";
import type { RunTable } from "./run_table.ts";

export const SIDS = ["a", "b", "c"];
export const SEAL = new Seal("simulation");

const SECRET = `word: "\${ vault('kv/all#word') }"`;
const ORDER = orderOf(
  scenario(
    [
      noop("first", "", SECRET),
      exec("probe", "register: probe"),
      noop("own", "", `word: "\${ vault('kv/' + register.probe.stdout + '#word') }"`),
      exec("poll", `retry: {count: 3, delay: 0s, until: "register.self.stdout.endsWith('5')"}`),
      noop("roll", "serial: 2", SECRET),
      exec("last", "register: last"),
    ],
    'state_changes: [{set: ends, value: "${ soulprint.hosts.map(h, registers.last[h.sid].stdout) }"}]',
  ),
  { hosts: SIDS.map((sid) => member(sid)) },
);
const TASKS = ["first", "probe", "own", "poll", "poll", "roll", "last"];

const STORM_STEPS = 800;
const MAX_STEPS = 10_000;

/** A loop of a Keeper instance. It blocks at each call until the simulation schedules it. */
class Loop {
  isDead = false;
  turn: ((fails: boolean) => Promise<unknown>) | undefined;
  readonly ledger: Ledger;
  #paused = Promise.withResolvers<void>();

  constructor(ledger: Ledger) {
    this.ledger = new Proxy(ledger, {
      get: (_, name) => (...args: unknown[]) => this.call(() => Reflect.get(ledger, name)(...args)),
    });
  }

  call<T>(work: () => Promise<T>): Promise<T> {
    const { promise, resolve } = Promise.withResolvers<T>();
    const outage = () => Promise.reject(new CodedError("unavailable", "Outage"));
    this.turn = (isLost) => {
      const result = isLost ? outage() : work();
      this.turn = async (isReplyLost) => {
        [this.turn, this.#paused] = [undefined, Promise.withResolvers()];
        if (this.isDead) return;
        resolve(isReplyLost ? outage() : result);
        await this.#paused.promise;
      };
      return result.catch(() => {});
    };
    this.#paused.resolve();
    return promise;
  }

  async repeat(work: () => Promise<unknown>): Promise<void> {
    while (true) {
      try {
        await this.call(() => Promise.resolve()).then(work);
      } catch (error) {
        if (!["unavailable", "conflict"].includes(codeOf(error) ?? "")) {
          return this.#paused.reject(error);
        }
      }
    }
  }
}

class World {
  readonly hosts: RunHost[];
  /** Whether a host fault was injected, after which the run may end locked. */
  isHarmed = false;
  hasEnded = false;
  readonly #instances: { readonly sender: Sender; readonly loops: Loop[] }[];
  readonly #loops: Loop[] = [];
  #holder: Loop | undefined;
  #givenUp: string | undefined;
  #reads = 0;

  constructor(readonly table: RunTable, readonly random: () => number, readonly isHarsh: boolean) {
    this.hosts = SIDS.map((sid) => new RunHost(sid, random));
    this.#instances = [this.#start(), this.#start()];
  }

  async step(isStorm: boolean): Promise<void> {
    if (isStorm && this.random() < 0.04) this.#strike();
    const senders = this.#instances.map(({ sender }) => sender);
    await this.#pick([
      ...this.hosts.flatMap((host) => host.moves(senders)),
      ...this.#loops.flatMap(({ turn }) => turn ? () => turn(isStorm && this.random() < 0.03) : []),
    ])();
  }

  #pick<T>(list: readonly T[]): T {
    return list[Math.floor(this.random() * list.length)] as T;
  }

  #strike(): void {
    const host = this.#pick(this.hosts);
    if (this.isHarsh && this.random() < 0.08) {
      this.isHarmed = true;
      return this.#pick<() => void>([
        () => host.restart(),
        () => host.restart(),
        () => host.failsNext = true,
        () => this.#givenUp = host.sid,
      ])();
    }
    this.#pick<() => void>([
      () => host.hangUp(),
      () => host.hangUp(),
      () => this.#holder = undefined,
      () => {
        const [dead] = this.#instances.splice(this.#pick([0, 1]), 1, this.#start());
        for (const loop of dead?.loops ?? []) loop.isDead = true;
      },
    ])();
  }

  #start() {
    const [sending, driving] = [new Loop(this.table.ledger), new Loop(this.table.ledger)];
    const sender = new Sender(sending.ledger, SEAL, () => {});
    void sending.repeat(() => sender.step(this.random() < 0.5));
    void driving.repeat(async () => {
      const lease = await driving.call(async () => {
        if (this.#holder?.isDead === false && this.#holder !== driving) return undefined;
        this.#holder = driving;
        return await this.table.take();
      });
      if (lease) await this.#drive(driving, lease);
    });
    this.#loops.push(sending, driving);
    return { sender, loops: [sending, driving] };
  }

  async #drive(loop: Loop, lease: Lease): Promise<void> {
    const driver = await Driver.resume({
      lease,
      ledger: loop.ledger,
      seal: SEAL,
      orderWith: (secrets) => ({ ...ORDER, secrets }),
      fetchSecret: () => Promise.resolve({ word: `word-${this.#reads++}` }),
      routeOf: (sid) => sid,
      onPlanned: () => {},
    });
    // The driver notices a lost lease only after a delay.
    while (this.#holder === loop || this.random() < 0.95) {
      const verdict = await driver.step();
      if (verdict) {
        return await loop.call(async () => {
          await this.table.end(lease, verdict);
          this.hasEnded = true;
        });
      }
      if (this.#givenUp) {
        await driver.giveUp(
          new Map([[this.#givenUp, "offline"]]),
          this.#pick(["unsent", "orphaned"] as const),
        );
      }
    }
  }
}

/** Returns the incarnation's final status. Throws with the seed if an invariant is violated. */
export async function simulateRun(seed: number, table: RunTable): Promise<string> {
  const world = new World(table, seededRandom(seed), seed % 2 === 1);
  try {
    for (let step = 0; !world.hasEnded; step++) {
      ok(step < MAX_STEPS, "the run never ends");
      await world.step(step < STORM_STEPS);
    }
    const [[status, state], { hosts, isHarmed }] = [await table.read(), world];
    ok(status === "ready" || isHarmed, "faults of Keepers and networks alone have locked it");
    for (const { done } of hosts) {
      deepStrictEqual(
        done.map(([name]) => name),
        status === "ready" ? TASKS : TASKS.slice(0, done.length),
      );
    }
    deepStrictEqual(
      state,
      status === "ready" ? { ends: hosts.map(({ sid, done }) => `${sid}${done.length}`) } : {},
    );
    const words = hosts.flatMap(({ done }) => done).filter(([name]) =>
      name === "first" || name === "roll"
    ).map(([, { word }]) => word);
    for (const word of words) strictEqual(word, words[0], "a secret has changed within the run");
    ok(!JSON.stringify(hosts).includes("stand-in"));
    return status;
  } catch (cause) {
    throw new Error(`Repeat with BATUTA_SEED=${seed}`, { cause });
  }
}
