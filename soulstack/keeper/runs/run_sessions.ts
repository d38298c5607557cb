// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Manages the connections that exist only for one run: SSH sessions to its hosts, and the session
 * for tasks that run on the Keeper. The request sender treats them like ordinary agent connections.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { KEEPER } from "../../destiny/plan/results.ts";
import type { Fleet } from "../fleet.ts";
import { type Soulprint, soulprintOf, storeSoulprints } from "../hosts/soulprints.ts";
import { startKeeperSession } from "../modules/session.ts";
import { underLease } from "../store/run_ledger.ts";
import { addRunHosts, type MemberRow, type RunRow, type SshTarget } from "../store/runs.ts";
import type { Lease } from "../ledger/ledger.ts";
import type { AgentSession, Link } from "../ledger/sender.ts";

interface Opened {
  readonly print: Promise<Soulprint | undefined>;
  readonly gone: Promise<void>;
  readonly closing: AbortController;
}

export class RunSessions {
  readonly #fleet: Fleet;
  readonly #leaseOf: () => Lease;
  readonly #signal: AbortSignal;
  readonly #opened = new Map<string, Opened>();
  readonly #failures = new Map<string, string>();
  readonly #awaySince = new Map<string, number>();
  readonly #targets = new Map<string, SshTarget>();
  #owner: Pick<RunRow, "incarnation" | "started_by"> = { incarnation: null, started_by: null };

  constructor(fleet: Fleet, leaseOf: () => Lease, signal: AbortSignal) {
    [this.#fleet, this.#leaseOf, this.#signal] = [fleet, leaseOf, signal];
  }

  /** `hosts` includes those that the run leaves out, because a task may be delegated to them. */
  async load(hosts: readonly MemberRow[], owner = this.#owner): Promise<void> {
    const rows = await this.#fleet.sql`
      select sid, ssh_target from run_hosts
      where run = ${this.#leaseOf().run} and ssh_target is not null`;
    this.#owner = owner;
    for (const { sid, ssh_target } of [...hosts, ...rows]) {
      if (ssh_target) this.#targets.set(sid, ssh_target);
    }
  }

  routeOf(sid: string): string {
    return sid === KEEPER || this.#targets.has(sid) ? `${this.#leaseOf().run} ${sid}` : sid;
  }

  /**
   * Opens the missing connections to these hosts. Returns the unreachable hosts with the reasons. A
   * host that reboots is tried again for the time that `resumeMsOf` returns.
   */
  reach(
    sids: readonly string[],
    resumeMsOf: (sid: string) => number | undefined,
  ): ReadonlyMap<string, string> {
    for (const sid of sids.filter((sid) => this.routeOf(sid) !== sid)) {
      const resumeMs = resumeMsOf(sid);
      if (resumeMs === undefined) this.#awaySince.delete(sid);
      else if (this.#failures.has(sid)) this.#awaitReturn(sid, resumeMs);
      if (!this.#failures.has(sid)) this.#open(sid);
    }
    return this.#failures;
  }

  #awaitReturn(sid: string, resumeMs: number): void {
    const sinceMs = this.#awaySince.get(sid) ?? performance.now();
    this.#awaySince.set(sid, sinceMs);
    if (performance.now() - sinceMs < resumeMs) this.#failures.delete(sid);
  }

  /**
   * Collects missing facts. Returns the hosts, and the reason for each host that still has none.
   */
  async greet(
    hosts: readonly MemberRow[],
    mayWaitFor: (sids: string[]) => Promise<boolean>,
  ): Promise<{ hosts: MemberRow[]; absent: Map<string, string> }> {
    const { sql, config } = this.#fleet;
    const facts = new Map(hosts.map((host) => [host.sid, host.facts]));
    const lacking = () => [...facts.keys()].filter((sid) => !facts.get(sid));
    await mayWaitFor(lacking());
    const prints = (await Promise.all(
      lacking().filter((sid) => this.#targets.has(sid)).map((sid) => this.#open(sid).print),
    )).filter((print) => print !== undefined);
    await storeSoulprints(sql, prints);
    for (const print of prints) facts.set(print.sid, print.facts);
    const agents = () => lacking().filter((sid) => !this.#targets.has(sid));
    while (!this.#signal.aborted) {
      for (const row of await sql`select sid, facts from souls where sid = any(${agents()})`) {
        facts.set(row.sid, row.facts);
      }
      if (agents().length === 0 || !await mayWaitFor(agents())) break;
      await systemClock.sleep(config.timings.look / 4, this.#signal);
    }
    return {
      hosts: hosts.map((host) => ({ ...host, facts: facts.get(host.sid) ?? {} })),
      absent: new Map(
        lacking().map((
          sid,
        ) => [
          sid,
          this.#failures.get(sid) ??
            `The agent of "${sid}" has never connected: run "soul init" and "soul run" there`,
        ]),
      ),
    };
  }

  /** Closes all sessions of the run and waits until they have exited. */
  async close(): Promise<void> {
    for (const { closing } of this.#opened.values()) closing.abort();
    await Promise.all([...this.#opened.values()].map(({ gone }) => gone));
  }

  #open(sid: string): Opened {
    let opened = this.#opened.get(sid);
    if (opened !== undefined) return opened;
    this.#failures.delete(sid);
    const [{ promise: print, resolve }, closing] = [
      Promise.withResolvers<Soulprint | undefined>(),
      new AbortController(),
    ];
    const gone = this.#converse(sid, AbortSignal.any([this.#signal, closing.signal]), resolve)
      .catch((error) => void (this.#signal.aborted || this.#failures.set(sid, formatError(error))))
      .finally(() => {
        this.#opened.delete(sid);
        resolve(undefined);
      });
    this.#opened.set(sid, opened = { print, gone, closing });
    return opened;
  }

  async #converse(
    sid: string,
    signal: AbortSignal,
    onFacts: (print: Soulprint | undefined) => void,
  ): Promise<void> {
    const [{ exchange, ssh }, target] = [this.#fleet, this.#targets.get(sid)];
    const { process, send, messages, close } = target
      ? await ssh.visit(sid, target, signal)
      : this.#visitKeeper();
    const link: Link = {
      sid,
      process,
      send,
      isSsh: target !== undefined,
      route: this.routeOf(sid),
      known: new Set(),
      silentMs: () => 0,
    };
    const leave = () => {
      // Messages from a session that is closed early must not be stored as replies.
      link.known.clear();
      exchange.sender.detach(link);
      close();
    };
    signal.addEventListener("abort", leave);
    if (signal.aborted) leave();
    try {
      for await (const message of messages) {
        if (signal.aborted) continue;
        if (message.payload.case !== "soulprintReport") exchange.receive(link, message);
        else {
          exchange.attach(link);
          this.#awaySince.delete(sid);
          onFacts(soulprintOf(sid, message.payload.value));
        }
      }
    } finally {
      signal.removeEventListener("abort", leave);
      leave();
    }
  }

  #visitKeeper(): AgentSession {
    const [fleet, { run }] = [this.#fleet, this.#leaseOf()];
    return startKeeperSession(fleet, {
      run,
      incarnation: this.#owner.incarnation ?? "",
      actor: { aid: this.#owner.started_by, source: "keeper_internal" },
      write: (work) => underLease(fleet.sql, this.#leaseOf(), work),
      adopt: async (hosts) => {
        await underLease(fleet.sql, this.#leaseOf(), (sql) => addRunHosts(sql, run, hosts));
        await this.load([]);
        return (await this.greet(hosts, () => Promise.resolve(false))).hosts;
      },
    });
  }
}
