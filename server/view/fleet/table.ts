// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A cache of all machine rows, shared by browser tabs, notifications and events.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { listen } from "../subscription.ts";
import { findTableRow, machinesOf, type Row, ROW_SOURCES } from "./row.ts";
import { Suspects } from "./suspects.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";

/** A subscriber of the table. */
export interface Viewer {
  /** Receives the IDs of changed and removed rows. */
  readonly changed?: Set<string>;
  /** Called when a refresh may find changes. */
  readonly wake?: () => void;
}

/** One viewer's reference to the table; disposing of it releases the table. */
export interface Lease extends Disposable {
  /** Brings the rows up to date. */
  refresh(): Promise<ReadonlyMap<string, Row>>;
  /** The few rows and waits that may be problems. Its rows are those of the last refresh. */
  readonly suspects: Pick<Suspects, "machines" | "waits">;
}

/** Acquires the shared table for a viewer. */
export type Fleet = (viewer: Viewer) => Lease;

interface FleetOptions {
  readonly state: StateCore;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Keeps an unused table long enough for a page reload, or the pause between keystrokes of a search.
 */
const LINGER_MS = 30_000;

/** Creates the table for its first viewer, and drops it after the last one leaves. */
export function shareFleet(options: FleetOptions): Fleet {
  let shared: Table | undefined;
  let idle = new AbortController();
  options.signal.addEventListener("abort", () => {
    idle.abort();
    shared?.close();
  });
  const dropLater = async (): Promise<void> => {
    const { signal } = idle = new AbortController();
    if (!options.signal.aborted) await options.clock.sleep(LINGER_MS, signal);
    if (signal.aborted) return;
    shared?.close();
    shared = undefined;
  };
  return (viewer) => {
    idle.abort();
    const table = shared ??= new Table(options);
    table.viewers.add(viewer);
    return {
      refresh: () => table.refresh(),
      suspects: table.suspects,
      [Symbol.dispose]() {
        table.viewers.delete(viewer);
        if (table.viewers.size === 0) void dropLater();
      },
    };
  };
}

class Table {
  readonly viewers = new Set<Viewer>();
  readonly suspects = new Suspects();
  readonly #options: FleetOptions;
  readonly #rows = new Map<string, Row>();
  readonly #stop = new AbortController();
  #stale = new Set<string>();
  #work: Promise<unknown>;
  #alarm: { readonly atMs: number; readonly stop: AbortController } | undefined;

  constructor(options: FleetOptions) {
    this.#options = options;
    this.#work = Promise.all([...ROW_SOURCES, RestoreCheck].map((type) => this.#watch(type)));
    this.#touchAll();
    this.suspects.loadWaits(options.state);
  }

  async #watch(type: (typeof ROW_SOURCES)[number]): Promise<void> {
    const watcher = await this.#options.state.openKindWatch(type, { signal: this.#stop.signal });
    listen(watcher, ({ resource: { metadata } }) => {
      if (type === RestoreCheck) return this.#wake();
      const isSuspect = type === JoinRefusal ||
        type === ControllerWait && this.suspects.updateWait(this.#options.state, metadata.id);
      if (isSuspect) this.#wake();
      for (const id of machinesOf(this.#options.state, metadata)) {
        if (type === MachineStatus || this.#options.state.peek(refOf(MachineStatus, id))) {
          this.#touch(id);
        }
      }
    });
  }

  close(): void {
    this.#stop.abort();
    this.#alarm?.stop.abort();
  }

  async refresh(): Promise<ReadonlyMap<string, Row>> {
    const work = this.#work.then(() => this.#renew());
    // The table lasts as long as the server, so one failed row must not fail every later refresh.
    this.#work = work.catch(() => {});
    await work;
    return this.#rows;
  }

  #touchAll(): void {
    for (const { metadata } of this.#options.state.snapshot(MachineStatus)) {
      this.#touch(metadata.id);
    }
  }

  #touch(id: string): void {
    if (this.#stale.size === 0) this.#wake();
    this.#stale.add(id);
  }

  #wake(): void {
    for (const { wake } of this.viewers) wake?.();
  }

  async #renew(): Promise<void> {
    const stale = this.#stale;
    this.#stale = new Set();
    try {
      for (const id of stale) {
        stale.delete(id);
        const pause = longLoops.pause();
        if (pause !== undefined) await pause;
        this.#setRow(id, await findTableRow(this.#options.state, id, this.#options.clock.nowMs()));
      }
    } finally {
      for (const id of stale) this.#touch(id);
    }
  }

  #setRow(id: string, row: Row | undefined): void {
    const before = this.#rows.get(id);
    if (row === undefined) this.#rows.delete(id);
    else {this.#rows.set(
        id,
        before?.state === row.state ? { ...row, sinceMs: before.sinceMs } : row,
      );}
    this.suspects.updateRow(id, row);
    this.#refreshAt(row?.untilMs);
    if (looksSame(before, row)) return;
    for (const { changed } of this.viewers) changed?.add(id);
  }

  #refreshAt(atMs = Infinity): void {
    if (atMs >= (this.#alarm?.atMs ?? Infinity) || this.#stop.signal.aborted) return;
    const { clock } = this.#options;
    this.#alarm?.stop.abort();
    const { stop: { signal } } = this.#alarm = { atMs, stop: new AbortController() };
    // Wait one more second, so that rows that are due at about the same time are refreshed
    // together.
    void clock.sleep(atMs - clock.nowMs() + 1_000, signal).then(() => {
      if (signal.aborted) return;
      this.#alarm = undefined;
      const nowMs = clock.nowMs();
      for (const [id, { untilMs = Infinity }] of this.#rows) {
        if (untilMs <= nowMs) this.#touch(id);
        else this.#refreshAt(untilMs);
      }
    });
  }
}

const SHOWN = [
  "state",
  "stage",
  "reason",
  "name",
  "cluster",
  "flags",
  "talos",
  "targetTalos",
  "addresses",
  "serial",
  "unavailable",
] as const;

function looksSame(a: Row | undefined, b: Row | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return SHOWN.every((field) => a[field] === b[field]) &&
    sameRecord(a.metadata.labels, b.metadata.labels);
}
