// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Supervises one run on this Keeper instance, from taking its lease to its end. Restarts the
 * execution after each backend outage, and times out hosts that stay offline.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { SourceError } from "../../destiny/finding.ts";
import { mayChangeHosts, outlineOf } from "../../destiny/plan/outline.ts";
import { Notifier } from "../cluster/notifier.ts";
import { CHANNELS } from "../cluster/channels.ts";
import type { Fleet } from "../fleet.ts";
import { secretHistory } from "../store/known_secrets.ts";
import { storableText } from "../store/records.ts";
import { runLedger, underLease } from "../store/run_ledger.ts";
import { failRunHosts, type RunRow, takeRun } from "../store/runs.ts";
import { fetchSecret } from "../run_secrets.ts";
import { Driver } from "../ledger/driver.ts";
import { type Ending, endRun } from "./ending.ts";
import type { Lease } from "../ledger/ledger.ts";
import { loadRunSpec, type StoredRunSpec } from "./run_spec.ts";
import { RunSessions } from "./run_sessions.ts";
import { leaveOut } from "./selection.ts";

export class RunSupervisor {
  readonly bell = new Notifier();
  /** Never rejects. */
  readonly done: Promise<void>;
  readonly #fleet: Fleet;
  readonly #ended = new AbortController();
  readonly #signal: AbortSignal;
  readonly #links: RunSessions;
  #lease: Lease;
  #offlineSince = new Map<string, number>();
  #troubledSinceMs: number | undefined;
  #waiting = "";
  #cancelledMs = Infinity;

  constructor(fleet: Fleet, run: string) {
    this.#fleet = fleet;
    this.#lease = { run, epoch: 0 };
    this.#signal = AbortSignal.any([fleet.signal, this.#ended.signal]);
    this.#links = new RunSessions(fleet, () => this.#lease, this.#signal);
    this.done = this.#persist();
  }

  get hasLease(): boolean {
    return this.#lease.epoch > 0;
  }

  get #isCancelled(): boolean {
    return this.#cancelledMs < Infinity;
  }

  cancel(): void {
    this.#cancelledMs = Math.min(this.#cancelledMs, performance.now());
    this.bell.ring();
  }

  /** Stops executing the run, because another instance has taken its lease. */
  abandon(): void {
    this.#ended.abort();
  }

  async #persist(): Promise<void> {
    const { sql, seal, presence, signals, log, counters, config: { timings } } = this.#fleet;
    const { run } = this.#lease;
    for (let logged = ""; !this.#signal.aborted;) {
      try {
        const row = await takeRun(sql, run, presence.holder, timings.lease);
        if (row === undefined) break;
        if (!this.hasLease && row.epoch > 1) log.info("run taken over", { run });
        this.#lease = { run, epoch: row.epoch };
        const ending = await this.#drive(row).catch((error) => this.#judgeError(error));
        await this.#links.close();
        const result = await endRun(sql, seal, row, ending);
        signals.send(CHANNELS.voyages, "");
        counters.runs.inc({ result });
        counters.runSeconds.observe({ result }, (Date.now() - row.started_at.getTime()) / 1000);
        log.info("run ended", { run, reason: result });
        break;
      } catch (error) {
        if (this.#signal.aborted) break;
        if (logged !== (logged = formatError(error))) {
          log.warn("run interrupted, retrying", { run, error });
        }
        await systemClock.sleep(timings.look, this.#signal);
      }
    }
    this.#ended.abort();
    await this.#links.close();
  }

  /** Retries during an outage until a timeout. A PostgreSQL outage does not count toward it. */
  async #judgeError(error: unknown): Promise<Ending> {
    this.#signal.throwIfAborted();
    const isKnown = error instanceof CodedError || error instanceof SourceError;
    const reason = isKnown
      ? error.message
      : `Internal error: see the log of Keeper "${this.#fleet.config.kid}"`;
    if (error instanceof SourceError || ["dataLoss", "aborted"].includes(codeOf(error) ?? "")) {
      return { kind: "fault", reason };
    }
    if (!await this.#note(`trying again: ${reason}`).then(() => true, () => false)) throw error;
    const troubledMs = performance.now() - (this.#troubledSinceMs ??= performance.now());
    const { offline, lost } = this.#fleet.config.timings;
    if (troubledMs < (this.#isCancelled ? offline : lost)) throw error;
    return { kind: "fault", reason };
  }

  async #drive(row: RunRow): Promise<Ending> {
    const [fleet, lease, links] = [this.#fleet, this.#lease, this.#links];
    const { sql, seal, signals, config: { timings } } = fleet;
    const stored = seal.openJson<StoredRunSpec>(`${lease.run} order`, row.sealed_order);
    await links.load(stored.hosts, row);
    const order = await this.#greet(stored);
    const driver = await Driver.resume({
      lease,
      seal,
      ledger: runLedger(sql),
      orderWith: (await loadRunSpec(fleet.catalogue, order)).orderWith,
      fetchSecret: (path) => fetchSecret(fleet, path),
      secretHistory: order.errand ? undefined : secretHistory(sql, seal, row),
      routeOf: (sid) => links.routeOf(sid),
      onPlanned: (delayMs) => {
        const summon = () => signals.send(CHANNELS.summons, "");
        if (delayMs === 0) summon();
        else if (delayMs < 10 * timings.look) {
          void systemClock.sleep(delayMs, this.#signal).then(summon);
        }
      },
    });
    this.#offlineSince.clear();
    for (let lookMs = performance.now() + timings.look / 2;;) {
      this.#signal.throwIfAborted();
      const verdict = await driver.step();
      this.#troubledSinceMs = undefined;
      if (verdict !== undefined) return verdict;
      const unreachable = links.reach(driver.busy, (sid) => driver.resumeMsOf(sid));
      await driver.giveUp(unreachable, "unsent");
      await driver.giveUp(unreachable, "orphaned");
      if (this.#isCancelled) {
        await driver.giveUp(
          new Map(driver.busy.map((sid) => [sid, "the run was cancelled before it was sent"])),
          "unsent",
        );
      }
      if (performance.now() >= lookMs) {
        await this.#watchHosts(driver);
        lookMs = performance.now() + timings.look / 2;
      }
      await this.bell.wait(timings.look, this.#signal);
    }
  }

  /**
   * Collects the missing host facts and stores them in the specification, for all later replays.
   */
  async #greet(order: StoredRunSpec): Promise<StoredRunSpec> {
    if (order.hosts.every(({ facts }) => facts !== null)) return order;
    const { sql: database, seal, catalogue, config: { timings } } = this.#fleet;
    const lease = this.#lease;
    const awaitsItself = outlineOf((await loadRunSpec(catalogue, order)).unit.tasks).leaves.some(
      mayChangeHosts,
    );
    const untilMs = performance.now() + (awaitsItself ? 0 : timings.offline);
    const { hosts, absent } = await this.#links.greet(order.hosts, async (sids) => {
      await this.#note(`waiting for the facts of ${listedNames(sids)}`);
      return !this.#isCancelled && performance.now() < untilMs;
    });
    this.#signal.throwIfAborted();
    if (awaitsItself) absent.clear();
    const greeted = await leaveOut(database, { ...order, hosts }, [...absent.keys()]);
    const hasHosts = (greeted.omitted?.length ?? 0) < hosts.length;
    const skips = hasHosts && order.selection?.skip_offline === true;
    const goesOn = absent.size === 0 || skips ||
      hasHosts && (order.isDry || order.operation === undefined);
    await underLease(database, lease, async (sql) => {
      await sql`
        update run_hosts set status = 'applying' where run = ${lease.run} and status = 'failed'`;
      await failRunHosts(sql, lease.run, absent, skips ? "skipped" : "failed");
      if (!goesOn) return;
      const sealed = seal.closeJson(`${lease.run} order`, greeted);
      await sql`update runs set sealed_order = ${sealed} where apply_id = ${lease.run}`;
    });
    if (goesOn) return greeted;
    throw new CodedError("aborted", `No host was changed. ${absent.values().next().value}`);
  }

  async #watchHosts(driver: Driver): Promise<void> {
    const { presence, config: { timings } } = this.#fleet;
    const agents = driver.busy.filter((sid) => this.#links.routeOf(sid) === sid);
    // If Redis is unreachable, assume that all agents are online.
    const online = await presence.online(agents).catch(() => new Set(agents));
    const [away, nowMs] = [agents.filter((sid) => !online.has(sid)), performance.now()];
    this.#offlineSince = new Map(away.map((sid) => [sid, this.#offlineSince.get(sid) ?? nowMs]));
    const awayFor = (limitOf: (sid: string) => number, effect: string) =>
      new Map(
        [...this.#offlineSince].filter(([sid, sinceMs]) => nowMs - sinceMs >= limitOf(sid)).map((
          [sid],
        ) => [sid, `the agent was offline for ${limitOf(sid) / 1000} s, so ${effect}`]),
      );
    await driver.giveUp(awayFor(() => timings.offline, "the task was not sent"), "unsent");
    await driver.giveUp(
      awayFor(
        (sid) => driver.resumeMsOf(sid) ?? timings.lost,
        "it is unknown how much of the task ran",
      ),
      "orphaned",
    );
    if (nowMs - this.#cancelledMs >= timings.offline) {
      await driver.giveUp(
        new Map(driver.busy.map((sid) => [sid, "the agent has not confirmed the cancellation"])),
        "orphaned",
      );
    }
    await this.#note(
      away.length > 0
        ? `waiting for offline agents: ${listedNames(away)}`
        : `waiting for ${listedNames(driver.busy)}`,
    );
  }

  async #note(waiting: string): Promise<void> {
    if (waiting === this.#waiting) return;
    const { run, epoch } = this.#lease;
    await this.#fleet.sql`
      update runs set waiting = ${storableText(waiting)}
      where apply_id = ${run} and epoch = ${epoch} and status = 'applying'`;
    this.#waiting = waiting;
  }
}
