// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records events from the transitions of the state, and from the scan that notifications use.
 *
 * No controller calls it. A write only appends to a queue here, so neither a slow pass nor a full
 * disk delays the writer. A crash loses the transitions of about the last second.
 *
 * @module
 */

import type { Scan } from "../../../controllers/fleet/alerts/scan.ts";
import { findUnobserved } from "../../../controllers/shared/observed.ts";
import { type Clock, latestMs } from "../../../lib/base/clock.ts";
import type { Logger } from "../../../lib/base/log.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { StateEvent } from "../../../lib/cosi/state/state.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { AutoRevertStatus } from "../../../resources/config/health_gate_failure.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import type { Fleet, Lease } from "../../view/fleet/table.ts";
import { readerOf } from "../../view/preview/context.ts";
import { listen } from "../../view/subscription.ts";
import type { EventPages } from "../history/event_pages.ts";
import { ConditionTracker } from "./conditions.ts";
import { type Draft, storedOf, type Wording } from "./draft.ts";
import type { Transition } from "./rule.ts";
import { STAGED_UPGRADE_RULE } from "./staged_upgrades.ts";
import { CLUSTER_RULES } from "./transitions.ts";
import { ROLLOUT_RULE } from "./rollouts.ts";

/** The dependencies of the recorder. */
export interface RecorderOptions extends Pick<Wording, "secretsOf"> {
  readonly state: StateCore;
  readonly pages: EventPages;
  readonly fleet: Fleet;
  readonly scan: Scan;
  /** Whether the controllers have checked every resource since the start. */
  readonly isResynced: () => boolean;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Writes within this time share one pass. */
const BATCH_MS = 500;
/** The time between scans: after a write, while an event is about to become due, and at rest. */
const SCAN_MS = { changed: 2_000, pending: 5_000, idle: 300_000 };
/** A wait becomes a problem with age. */
const WAITING_SCAN_MS = 30_000;
/** Keeps the scans of a large fleet to about 2% of the thread. */
const REST_MS_PER_ITEM = 1;
/** A machine that has joined stays a condition for this long, which covers a restart. */
const JOINED_MS = 600_000;
const MAX_QUEUED = 200_000;

/** A scan reads these types, and neither a rule nor the machine table follows them. */
const SCANNED_TYPES: readonly ResourceType[] = [
  AutoRevertStatus,
  Cluster,
  ClusterReleaseStatus,
  GitSourceStatus,
  KubernetesUpgradeStatus,
  MachineSetSlots,
  TalosUpgradeStatus,
];
const RULES = [...CLUSTER_RULES, ROLLOUT_RULE, STAGED_UPGRADE_RULE];
const RULE_OF = new Map(RULES.map((rule) => [rule.type.type, rule]));

/** Records events until it is disposed of. */
export class EventRecorder implements AsyncDisposable {
  readonly #options: RecorderOptions;
  readonly #stop = new AbortController();
  readonly #tracker: ConditionTracker;
  readonly #lease: Lease;
  readonly #running: Promise<void>;
  #sleep = new AbortController();
  #queue: (Transition & { readonly type: string })[] = [];
  #isChanged = true;
  #scanned = { atMs: -Infinity, restMs: 0, nextMs: 0 };
  #observedMs = Infinity;
  #resyncedMs = Infinity;
  #hasFailed = false;

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#tracker = new ConditionTracker(options.pages);
    this.#lease = options.fleet({ wake: () => this.#wake() });
    const followed = new Set(RULES.map(({ type }) => type));
    for (const type of new Set([...followed, ...SCANNED_TYPES])) {
      const hear = followed.has(type) ? this.#enqueue.bind(this) : () => this.#wake();
      // The watch starts before the call returns, and is refused only when the server stops.
      options.state.openKindWatch(type, { signal: this.#stop.signal })
        .then((watcher) => listen(watcher, hear), () => {});
    }
    this.#running = this.#run();
  }

  /** Stores the transitions that are still queued. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    this.#sleep.abort();
    await this.#running;
    this.#lease[Symbol.dispose]();
  }

  #enqueue({ type, resource, old }: StateEvent): void {
    if (type !== "created" && type !== "updated" && type !== "destroyed") return;
    if (this.#queue.length === 0) this.#sleep.abort();
    this.#isChanged = true;
    if (this.#queue.length >= MAX_QUEUED) return;
    const [before, after] = type === "destroyed" ? [resource, undefined] : [old, resource];
    const timeMs = latestMs(this.#options.clock);
    this.#queue.push({ type: resource.metadata.type, before, after, timeMs });
  }

  #wake(): void {
    if (!this.#isChanged) this.#sleep.abort();
    this.#isChanged = true;
  }

  /** The time until the next scan. After a step of the clock, one is due. */
  get #untilScanMs(): number {
    const { atMs, restMs, nextMs } = this.#scanned;
    const elapsedMs = Math.abs(this.#options.clock.nowMs() - atMs);
    return restMs + (this.#isChanged ? SCAN_MS.changed : nextMs) - elapsedMs;
  }

  async #run(): Promise<void> {
    const [{ clock, log }, { signal }] = [this.#options, this.#stop];
    for (let isLast = false; !isLast;) {
      await clock.sleep(BATCH_MS, signal);
      isLast = signal.aborted;
      try {
        await this.#pass(isLast);
        this.#hasFailed = false;
      } catch (error) {
        if (!this.#hasFailed) log.warn("events not recorded", { error });
        this.#hasFailed = true;
      }
      if (signal.aborted || this.#queue.length > 0) continue;
      this.#sleep = new AbortController();
      const sleepMs = this.#hasFailed ? SCAN_MS.pending : this.#untilScanMs;
      if (sleepMs > 0) await clock.sleep(sleepMs, this.#sleep.signal);
    }
  }

  async #pass(isLast: boolean): Promise<void> {
    const { state, pages, secretsOf, log } = this.#options;
    const wording = { rows: await this.#lease.refresh(), secretsOf };
    const record = (draft: Draft): void => pages.add(storedOf(draft, wording));
    const queue = this.#queue;
    this.#queue = [];
    for (const [step, transition] of queue.entries()) {
      const pause = longLoops.step(step);
      if (pause !== undefined) await pause;
      try {
        RULE_OF.get(transition.type)?.derive(transition, { state, ...wording }).forEach(record);
      } catch (error) {
        log.warn("events not recorded", { error });
      }
    }
    try {
      // A server that stops loses its machines, which is no outage.
      if (!isLast && this.#untilScanMs <= 0) await this.#scan(wording);
    } finally {
      await pages.save();
    }
  }

  async #scan(wording: Wording): Promise<void> {
    const { state, scan, clock, isResynced } = this.#options;
    const atMs = clock.nowMs();
    this.#isChanged = false;
    this.#scanned = { atMs, restMs: 0, nextMs: SCAN_MS.pending };
    if (this.#observedMs === Infinity && (await findUnobserved(readerOf(state))).length === 0) {
      this.#observedMs = latestMs(clock);
    }
    if (this.#resyncedMs === Infinity && isResynced()) this.#resyncedMs = latestMs(clock);
    const scanned = await scan(atMs - JOINED_MS);
    const since = { observedMs: this.#observedMs, resyncedMs: this.#resyncedMs };
    const isPending = this.#tracker.track(scanned, wording, latestMs(clock), since);
    const { machines, waits } = this.#lease.suspects;
    const idleMs = machines.size + waits.size > 0 ? WAITING_SCAN_MS : SCAN_MS.idle;
    this.#scanned = {
      atMs,
      restMs: REST_MS_PER_ITEM * (machines.size + waits.size + wording.rows.size / 5),
      nextMs: isPending || this.#observedMs === Infinity ? SCAN_MS.pending : idleMs,
    };
  }
}
