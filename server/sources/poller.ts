// SPDX-License-Identifier: AGPL-3.0-or-later

/** Syncs one git source repeatedly: after its interval, after a webhook, and on request. @module */

import { formatError } from "../../base/errors.ts";
import type { Logger } from "../../base/log.ts";
import { peekResource } from "../../cosi/typed.ts";
import type { GitSourceSpec } from "../../proto/gen/batuta/git_source_pb.ts";
import { SourceReason } from "../../resources/reasons/source.ts";
import { GitSource } from "../../resources/source/git_source.ts";
import { Repository } from "./repository.ts";
import { saveResult, statusOf, type SyncResult } from "./statuses.ts";
import { type SyncOptions, syncSource } from "./sync.ts";

export interface PollerOptions extends SyncOptions {
  readonly log: Logger;
  /** Aborts when the server stops. */
  readonly signal: AbortSignal;
}

/** The pause between syncs that webhooks start, so that replayed requests cause little work. */
const WEBHOOK_PAUSE_MS = 1_000;

/** The longest wait after a sync that ended with a temporary condition. */
const RETRY_MS = 30_000;

/** The requests that arrived since the last sync began. */
class NextSync {
  readonly requested = new AbortController();
  readonly notified = new AbortController();
  readonly ended = Promise.withResolvers<void>();
  confirmation = "";
}

/** The sync loop of one source. It starts with a sync. */
export class Poller {
  readonly #options: PollerOptions;
  readonly #name: string;
  readonly #repository = new Repository();
  readonly #stop = new AbortController();
  readonly #running: Promise<void>;
  #next = new NextSync();
  /** When the last sync ended. It is not stored, so that a sync without changes writes nothing. */
  checkedMs = 0;

  constructor(options: PollerOptions, name: string) {
    this.#options = options;
    this.#name = name;
    this.#running = this.#run();
  }

  /** Starts a sync soon. */
  notify(): void {
    this.#next.notified.abort();
  }

  /** Starts a sync after the current one, and resolves when it has ended. */
  sync(confirmation: string): Promise<void> {
    const next = this.#next;
    next.confirmation = confirmation || next.confirmation;
    next.notified.abort();
    next.requested.abort();
    return next.ended.promise;
  }

  /** Cancels the current sync, and resolves when nothing more is written. */
  async stop(): Promise<void> {
    this.#stop.abort();
    void this.sync("");
    await this.#running;
  }

  async #run(): Promise<void> {
    const { state, clock, log } = this.#options;
    while (!this.#stop.signal.aborted && !this.#options.signal.aborted) {
      const spec = peekResource(state, GitSource, this.#name)?.spec;
      if (spec === undefined) break;
      const { confirmation, ended } = this.#next;
      const next = this.#next = new NextSync();
      const isSettled = await this.#syncOnce(spec, confirmation).catch((error) => {
        log.warn("failed to store the status of a git source", { id: this.#name, error });
      });
      this.checkedMs = clock.nowMs();
      ended.resolve();
      const intervalMs = 1000 * (spec.settings?.intervalSeconds ?? 0);
      const waitMs = isSettled ? intervalMs : Math.min(intervalMs, RETRY_MS);
      await clock.sleep(WEBHOOK_PAUSE_MS, next.requested.signal);
      await clock.sleep(waitMs - WEBHOOK_PAUSE_MS, next.notified.signal);
    }
    this.#next.ended.resolve();
  }

  /** Returns `false` if an early retry may have another result. */
  async #syncOnce(spec: GitSourceSpec, confirmation: string): Promise<boolean> {
    const { state, log } = this.#options;
    const [name, { signal }] = [this.#name, this.#stop];
    const before = statusOf(state, name);
    const request = { name, spec, confirmation, signal, repository: this.#repository };
    const result = await syncSource(this.#options, request).catch((error): SyncResult => ({
      reason: SourceReason.GitSyncInterrupted(formatError(error)),
    }));
    if (signal.aborted || this.#options.signal.aborted) return true;
    await saveResult(state, name, result);
    const { reason, commit, appliedMs } = result;
    if (appliedMs !== undefined) {
      log.info("git source applied", { id: name, reason: `commit ${commit}` });
    }
    if (reason && reason.severity !== "progress" && reason.code !== before.code) {
      log.warn("git source is not in sync", {
        id: name,
        reason: `${reason.code}: ${reason.message}`,
      });
    }
    // An acknowledgement wakes no source, and expires if it is not used.
    if (reason?.code === SourceReason.GitRiskNotAcknowledged.code) return false;
    return reason === undefined || reason.severity === "actionRequired";
  }
}
