// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Executes one run under one lease: feeds the hosts' stored replies to the run's state machine, and
 * stores the requests that it produces.
 *
 * A new driver replays the run from the start and must produce exactly the stored requests. After
 * any error the driver must be discarded, because it cannot know what was written.
 *
 * @module
 */

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { nextTick } from "../../../lib/base/tick.ts";
import {
  ApplyRequestSchema,
  TaskEventSchema,
  TaskProgressSchema,
} from "../../../proto/gen/soul/keeper_pb.ts";
import { formatFault } from "../../destiny/finding.ts";
import { resumeWithinMs } from "../../destiny/modules/restart_states.ts";
import type { HostRequest } from "../../destiny/plan/host_progress.ts";
import type { RunSpec } from "../../destiny/plan/plan.ts";
import { Run, type RunAction, type TaskReport } from "../../destiny/plan/run.ts";
import type { Secrets } from "../../destiny/secrets.ts";
import { maskText } from "../../destiny/mask.ts";
import {
  END,
  type Lease,
  type Ledger,
  nameOf,
  type NewRequest,
  progressPlace,
  type ProgressRow,
  type RequestOutcome,
  type TaskResult,
} from "./ledger.ts";
import { type FetchSecret, PinnedSecrets } from "./pinned_secrets.ts";
import type { Seal } from "./seal.ts";
import { outputSealer } from "./task_output.ts";

interface KnownSecrets {
  readonly texts: readonly string[];
  /** Whether the hosts may have other secrets too. */
  readonly isIncomplete: boolean;
}

/** The secrets that other runs may have left on the hosts of a run. */
export interface SecretHistory {
  /** Returns those of `sids` and of earlier calls, or `undefined` if there are no new ones. */
  readChanges(sids: readonly string[]): Promise<KnownSecrets | undefined>;
  add(texts: ReadonlySet<string>): Promise<void>;
}

export interface DriverOptions {
  readonly ledger: Ledger;
  readonly seal: Seal;
  readonly lease: Lease;
  readonly orderWith: (secrets: Secrets) => RunSpec;
  readonly fetchSecret: FetchSecret;
  readonly secretHistory?: SecretHistory | undefined;
  readonly routeOf: (sid: string) => string;
  /** Called after requests were stored, with the delay until the first is due. */
  readonly onPlanned: (delayMs: number) => void;
}

/** The outcome of a run, with the secrets that the run used. */
export type RunOutcome = Extract<RunAction, { kind: "commit" | "lock" }> & {
  readonly secrets: Secrets;
};

/** Limits one write, so that statements stay small and hosts start before all are rendered. */
const BATCH = { rows: 500, length: 8 << 20 };
const SLICE_MS = 15;

/** Begins the stored reason of a request that never reached its host. */
const UNSENT = "unsent:";

export class Driver {
  readonly #options: DriverOptions;
  readonly #secrets: PinnedSecrets;
  readonly #digests: Map<string, string>;
  /** The encrypted replies, by request name and task index. */
  readonly #answers = new Map<string, Map<number, string>>();
  /** The pending request of each busy host, and how many of its events the run has received. */
  readonly #out = new Map<
    string,
    {
      readonly passage: number;
      readonly writesSecrets: boolean;
      readonly resumeMs: number | undefined;
      told: number;
      progressCount: number;
    }
  >();
  /** The number of each host's latest request. */
  readonly #passages = new Map<string, number>();
  #run: Run | undefined;
  #known: KnownSecrets = { texts: [], isIncomplete: false };
  /** How many secrets of the current replay are in the history. */
  #recordedCount = 0;
  #requests: NewRequest[] = [];
  #results: TaskResult[] = [];
  #progress: ProgressRow[] = [];
  #length = 0;

  private constructor(
    options: DriverOptions,
    { secrets, requests }: Awaited<ReturnType<Ledger["recall"]>>,
  ) {
    const { fetchSecret, seal, lease } = this.#options = options;
    this.#secrets = new PinnedSecrets(
      fetchSecret,
      secrets === null ? {} : seal.openJson(`${lease.run} secrets`, secrets),
    );
    this.#digests = new Map(requests.map((request) => [nameOf(request), request.digest]));
  }

  static async resume(options: DriverOptions): Promise<Driver> {
    return new Driver(options, await options.ledger.recall(options.lease));
  }

  /** The hosts that the run waits for. */
  get busy(): string[] {
    return [...this.#out.keys()];
  }

  /** Returns how long the run waits for a host whose pending request restarts its agent. */
  resumeMsOf(sid: string): number | undefined {
    return this.#out.get(sid)?.resumeMs;
  }

  /**
   * Advances the run as far as the stored replies allow. Returns the outcome once the run has
   * ended.
   *
   * @throws SourceError if the run cannot start.
   */
  async step(): Promise<RunOutcome | undefined> {
    const { ledger, lease } = this.#options;
    const answers = await ledger.hear(lease);
    for (const answer of answers) {
      const name = nameOf(answer);
      this.#answers.set(
        name,
        (this.#answers.get(name) ?? new Map()).set(answer.place, answer.sealed_body),
      );
    }
    let heard = [...new Set(answers.map(({ sid }) => sid))];
    // Another run stores its secrets before a host has them, so they are read after the replies.
    if (heard.length > 0 || this.#run === undefined) await this.#readKnownSecrets(heard);
    while (true) {
      const run = this.#run ??= await this.#begin();
      const move = await this.#advance(run, heard);
      if (!this.#secrets.isLacking) {
        await this.#write(true);
        return move.kind === "wait" ? undefined : { ...move, secrets: run.plan.secrets };
      }
      [this.#run, heard] = [undefined, []];
    }
  }

  /**
   * Ends the hosts' requests with the given reasons: planned requests as `unsent`, or dispatched
   * requests as `orphaned`.
   */
  async giveUp(
    reasons: ReadonlyMap<string, string>,
    outcome: Exclude<RequestOutcome, "answered">,
  ): Promise<void> {
    const { ledger, lease, seal } = this.#options;
    const ends = [...reasons].flatMap(([sid, reason]) => {
      const passage = this.#out.get(sid)?.passage;
      if (passage === undefined) return [];
      const key = { run: lease.run, sid, passage };
      return {
        ...key,
        place: END,
        sealed_body: seal.close(nameOf(key), (outcome === "unsent" ? UNSENT : "") + reason),
      };
    });
    if (ends.length > 0) await ledger.answer(ends, outcome, lease);
  }

  async #readKnownSecrets(sids: readonly string[]): Promise<void> {
    const known = await this.#options.secretHistory?.readChanges(sids);
    if (known === undefined) return;
    this.#known = known;
    this.#run?.plan.secrets.hideInReports(known.texts);
  }

  async #recordSecrets(): Promise<void> {
    const texts = this.#run?.plan.secrets.texts;
    if (texts === undefined || texts.size === this.#recordedCount) return;
    await this.#options.secretHistory?.add(texts);
    this.#recordedCount = texts.size;
  }

  async #begin(): Promise<Run> {
    const { ledger, lease, seal, orderWith } = this.#options;
    const { values } = this.#secrets;
    const [known, counts] = [Object.keys(values).length, new Map<string, number>()];
    [this.#requests, this.#results, this.#progress, this.#length] = [[], [], [], 0];
    this.#out.clear();
    this.#passages.clear();
    await this.#secrets.fetchLacking();
    const sealOutput = outputSealer(seal);
    const run = await this.#secrets.settle((secrets) =>
      new Run(orderWith(secrets), (report, readOutput) => {
        const index = counts.get(report.sid) ?? 0;
        counts.set(report.sid, index + 1);
        const result = resultOf(report, index, this.#passages.get(report.sid) ?? 0);
        const sealed_output = sealOutput({ ...result, run: lease.run }, readOutput());
        // The notes of a failed command repeat its last lines.
        const notes = sealed_output && result.notes.length > 0
          ? maskText(result.notes.join("\n")).split("\n")
          : result.notes;
        const diff = this.#known.isIncomplete ? withoutOldContent(result.diff) : result.diff;
        this.#results.push({ ...result, notes, diff, sealed_output });
        this.#length += report.diff.length + (sealed_output?.length ?? 0);
      })
    );
    run.plan.secrets.hideInReports(this.#known.texts);
    this.#recordedCount = 0;
    if (Object.keys(values).length > known) {
      await ledger.pinSecrets(lease, seal.closeJson(`${lease.run} secrets`, values));
    }
    return run;
  }

  async #advance(run: Run, heard: string[]): Promise<Exclude<RunAction, { kind: "request" }>> {
    for (let sinceMs = performance.now();;) {
      const sid = heard.pop();
      if (sid !== undefined) this.#tell(run, sid);
      else {
        const move = run.next();
        if (move.kind !== "request") return move;
        if (!this.#secrets.isLacking) heard.push(this.#take(move.request, run.plan.isDry));
      }
      const isFull = this.#requests.length + this.#results.length >= BATCH.rows ||
        this.#length >= BATCH.length;
      if (isFull && !this.#secrets.isLacking) await this.#write(false);
      else if (performance.now() - sinceMs > SLICE_MS) await nextTick();
      else continue;
      sinceMs = performance.now();
    }
  }

  #take({ sid, passage, tasks, delayMs }: HostRequest, dryRun: boolean): string {
    const { seal, lease: { run }, routeOf } = this.#options;
    const name = nameOf({ run, sid, passage });
    const digest = seal.digest(
      JSON.stringify([name, tasks.map(({ module, params }) => [module, params])]),
    );
    const [stored, resumeMs] = [this.#digests.get(name), resumeWithinMs({ tasks, dryRun })];
    if (stored === undefined) {
      const body = toBinary(
        ApplyRequestSchema,
        create(ApplyRequestSchema, { applyId: run, passage, tasks, dryRun }),
      );
      this.#length += body.length;
      this.#requests.push({
        run,
        sid,
        passage,
        digest,
        route: routeOf(sid),
        task_count: tasks.length,
        delay_ms: delayMs,
        is_resumable: resumeMs !== undefined,
        sealed_body: seal.close(name, body),
      });
    } else if (stored !== digest) {
      throw new CodedError(
        "dataLoss",
        `Cannot take the run over: this Keeper renders request ${passage} of "${sid}" differently from the request that was already sent to this host by the previous Keeper instance`,
      );
    }
    this.#passages.set(sid, passage);
    this.#out.set(sid, {
      passage,
      resumeMs,
      told: 0,
      progressCount: 0,
      writesSecrets: tasks.some(({ module }) => module === "core.vault.kv-present"),
    });
    return sid;
  }

  #tell(run: Run, sid: string): void {
    const [{ seal, lease }, out] = [this.#options, this.#out.get(sid)];
    if (out === undefined) return;
    const name = nameOf({ run: lease.run, sid, passage: out.passage });
    const answers = this.#answers.get(name);
    for (let body; (body = answers?.get(out.told)) !== undefined; out.told++) {
      run.record(sid, fromBinary(TaskEventSchema, seal.open(name, body)));
    }
    // The results come first, because they can add secrets to mask.
    for (let body; (body = answers?.get(progressPlace(out.progressCount))) !== undefined;) {
      const key = { run: lease.run, sid, passage: out.passage, number: out.progressCount++ };
      const report = run.describeProgress(
        sid,
        fromBinary(TaskProgressSchema, seal.open(name, body)),
      );
      if (report) this.#progress.push({ ...report, ...key });
    }
    const end = answers?.get(END);
    if (end === undefined) return;
    this.#out.delete(sid);
    if (out.writesSecrets) this.#secrets.beginEra();
    const loss = seal.open(name, end).toString();
    const wasSent = !loss.startsWith(UNSENT);
    run.finish(sid, out.passage, loss.slice(wasSent ? 0 : UNSENT.length) || undefined, wasSent);
  }

  async #write(isCaughtUp: boolean): Promise<void> {
    const { ledger, lease, onPlanned } = this.#options;
    const [requests, results] = [this.#requests.splice(0), this.#results.splice(0)];
    this.#length = 0;
    await this.#recordSecrets();
    // In the middle of a replay, the journal entries are older than the stored ones.
    const journal = (isCaughtUp || requests.length > 0) && this.#run?.takeJournal() || new Map();
    const progress = this.#progress.splice(0);
    if (requests.length + results.length + progress.length + journal.size === 0) return;
    await ledger.plan(lease, requests, results, journal, progress);
    for (const request of requests) this.#digests.set(nameOf(request), request.digest);
    if (requests.length > 0) onPlanned(Math.min(...requests.map((each) => each.delay_ms)));
  }
}

function withoutOldContent(diff: string): string {
  if (!/\n@@ -[1-9]/.test(diff)) return diff;
  const [head] = diff.split("\n@@ ", 1);
  return `${head}\n(not shown: the file may have a secret, until converge has run on all hosts)\n`;
}

function resultOf(
  { place, faults, address: _, ...report }: TaskReport,
  index: number,
  passage: number,
): Omit<TaskResult, "sealed_output"> {
  return {
    ...report,
    plan_index: index,
    passage,
    no_log: report.isUnlogged ?? false,
    place: `${place.file}:${place.line}:${place.column}`,
    error_code: faults[0]?.code ?? null,
    error: faults.map(formatFault).join("\n") || null,
  };
}
