// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The state machine of a run over any number of hosts. It uses no clock, network or files: the
 * caller asks for the next action and feeds in the hosts' replies.
 *
 * The same specification and the same replies produce the same requests, in whatever order the
 * hosts reply. Another process can therefore take over a run by restarting it and replaying the
 * stored replies. Secrets are masked in all output except the requests and the state.
 *
 * @module
 */

import type { Value, ValueMap } from "../../../lib/lang/template/values.ts";
import type { TaskEvent, TaskProgress } from "../../../proto/gen/soul/keeper_pb.ts";
import { type Finding, findingsOf, SourceError } from "../finding.ts";
import type { Reference } from "../input/references.ts";
import type { Path } from "../redaction.ts";
import { type Batch, batchesOf } from "./batches.ts";
import { type CommandOutput, commandOutputOf } from "./command_output.ts";
import { HostProgress, type HostRequest, INHERITED, type RunContext } from "./host_progress.ts";
import { Journal } from "./journal.ts";
import type { JournalEntry, OpenEntries } from "./journal_entry.ts";
import {
  type EntryNote,
  findingsAboutSkipped,
  findingsAboutUnrepaired,
  notesAbout,
} from "./journal_report.ts";
import { mayChangeHosts, runsOnce } from "./outline.ts";
import { acceptInput, makePlan, membersOf, placeOfUnit, type Plan, type RunSpec } from "./plan.ts";
import { finalState, preflight } from "./preflight.ts";
import { listEarlyCleanups } from "./repair_order.ts";
import { hasFailed, KEEPER } from "./results.ts";
import { selectedBy, splitStep, type Step, stepsOf } from "./schedule.ts";
import { masked, type ProgressReport, reportOf, type TaskReport } from "./task_report.ts";
import { UnfinishedHosts } from "./unfinished_hosts.ts";
import { View } from "./view.ts";

export type { ProgressReport, TaskReport };

/** The next action that the caller must take for a run. */
export type RunAction =
  | { readonly kind: "request"; readonly request: HostRequest }
  | { readonly kind: "wait" }
  | {
    readonly kind: "commit";
    readonly state: ValueMap | undefined;
    readonly references?: readonly Reference[];
    /** The secret parts of the state, if it has any. The caller stores them with it. */
    readonly secretPaths?: readonly Path[];
  }
  /** `faults` lists run-level errors, such as an invalid state. Task errors are in the reports. */
  | {
    readonly kind: "lock";
    readonly faults: readonly Finding[];
    /** Set if no task has failed, but open journal entries have refused the run, or remain after it. */
    readonly journal?: "refused" | "open";
  };

/** Receives each result. `readOutput` is valid during the call, and masks the output on demand. */
export type OnReport = (report: TaskReport, readOutput: () => CommandOutput | undefined) => void;

/** The state machine of one run. */
export class Run {
  readonly #order: RunSpec;
  readonly #onReport: OnReport;
  readonly #view: View;
  readonly #lanes = new Map<string, HostProgress>();
  readonly #context: RunContext;
  readonly #unfinished: UnfinishedHosts;
  readonly #refusals: readonly Finding[];
  /**
   * A partial run that must not change its hosts runs in check mode, and is refused only if it would
   * change them. So a repeated script gets past its canary to the run that repairs.
   */
  #admission: "admitted" | "checking" | "refused" = "admitted";
  readonly #steps: Iterator<Step, undefined>;
  /** The hosts that have a request, each with the host whose tasks it runs. */
  readonly #busy = new Map<string, HostProgress>();
  #ready: HostProgress[] = [];
  readonly #failed = new Set<string>();
  /** Whether more hosts have failed than a run in batches allows. */
  #isGivenUp = false;
  /** The unfinished hosts because of which a rolling run has stopped. */
  #unrepaired: readonly string[] = [];
  /** The member list that a task reloaded. It takes effect at the next step. */
  #newHosts: Value | undefined;

  /** @throws SourceError with all problems that can be found before anything is sent. */
  constructor(order: RunSpec, onReport: OnReport) {
    try {
      this.#view = new View(makePlan(order));
      preflight(this.plan);
    } catch (error) {
      throw new SourceError(masked(findingsOf(error), order.secrets));
    }
    [this.#order, this.#onReport, this.#steps] = [order, onReport, this.#walk()];
    const journal = new Journal(this.#view, order);
    this.#unfinished = new UnfinishedHosts(this.#view, journal);
    const sids = order.isDry ? [] : this.#unfinished.listRefusing(order.batches?.maxFailures ?? 0);
    this.#refusals = findingsAboutUnrepaired(journal.list(), this.plan, sids);
    if (sids.length > 0) {
      const canCheck = this.plan.isPartial && journal.closed.size === 0;
      this.#admission = canCheck ? "checking" : "refused";
      this.#view.plan = { ...this.plan, isDry: canCheck };
    }
    this.#context = { view: this.#view, journal, passages: new Map(), lost: new Set() };
  }

  get plan(): Plan {
    return this.#view.plan;
  }

  /**
   * Returns the next action. Renders at most one request, so the caller can yield between calls.
   */
  next(): RunAction {
    while (true) {
      for (let lane = this.#ready.pop(); lane !== undefined; lane = this.#ready.pop()) {
        const request = lane.request();
        if (request === undefined) continue;
        this.#busy.set(request.sid, lane);
        return { kind: "request", request };
      }
      if (this.#busy.size > 0) return { kind: "wait" };
      const faults = this.#adoptHosts();
      if (faults.length > 0) return { kind: "lock", faults };
      const [entries, sids] = this.#steps.next().value ?? [];
      if (entries === undefined || sids === undefined) return this.#end();
      this.#ready = sids.map((sid) => this.#lanes.get(sid) ?? this.#openLane(sid)).reverse();
      const stopped = this.#listStopped();
      const isFailed = this.#order.areHostsApart ? stopped.has(KEEPER) : stopped.size > 0;
      const stopsAll = this.#isGivenUp || this.#unrepaired.length > 0 || isFailed;
      for (const lane of this.#ready) lane.begin(entries, stopsAll || stopped.has(lane.sid));
    }
  }

  /**
   * Returns the journal entries of each host for which they have changed. The caller must store them
   * before it sends the requests that it has, and at the end.
   */
  takeJournal(): OpenEntries {
    return this.#context.journal.takeChanges();
  }

  /** Records a task event from a host. */
  record(sid: string, event: TaskEvent): void {
    this.#busy.get(sid)?.record(event);
  }

  /** Masks the progress of a task like its result. It has no effect on the run. */
  describeProgress(sid: string, progress: TaskProgress): ProgressReport | undefined {
    const lane = this.#busy.get(sid);
    const job = lane?.findSent(progress.passage, progress.taskIdx);
    // A run that may still be refused is in check mode, and would seem to make changes.
    if (!lane || !job || this.#admission !== "admitted") return undefined;
    const interim = { status: "ok", notes: [progress.note] } as const;
    const { name, notes: [note] } = reportOf(lane.sid, job, interim, this.#order.secrets);
    return note === undefined ? undefined : { sid: lane.sid, name, note };
  }

  /** Ends a request. `loss` is the reason why the host gets no further requests, if any. */
  finish(sid: string, passage: number, loss?: string, wasSent = true): void {
    const lane = this.#busy.get(sid);
    if (!lane?.awaits(passage)) return;
    lane.finish(loss, wasSent);
    this.#busy.delete(sid);
    this.#ready.push(lane);
  }

  /** An unfinished host whose work conditions have skipped counts as a failed host. */
  #listStopped(): ReadonlySet<string> {
    const { stalled } = this.#context.journal;
    return stalled.size === 0 || this.plan.isDry ? this.#failed : this.#failed.union(stalled);
  }

  #isRefused(): boolean {
    return this.#admission === "refused";
  }

  #countTolerated(): number {
    return (this.#order.batches?.maxFailures ?? 0) - this.#listStopped().size;
  }

  #openLane(sid: string): HostProgress {
    const lane = new HostProgress(sid, this.#context, (job, result) => {
      const isUnchanged = result.status === "ok" || result.status === "skipped";
      if (this.#admission === "checking" && !isUnchanged) this.#admission = "refused";
      if (this.#isRefused()) return;
      if (hasFailed(result)) this.#failed.add(sid);
      if (sid === KEEPER && mayChangeHosts(job.entry)) {
        this.#newHosts = result.fields?.["members"] ?? this.#newHosts;
      }
      const { secrets } = this.#order;
      this.#onReport(
        reportOf(sid, job, result, secrets),
        () => commandOutputOf(job, result, secrets),
      );
    });
    this.#lanes.set(sid, lane);
    return lane;
  }

  #adoptHosts(): Finding[] {
    if (this.#newHosts === undefined) return [];
    try {
      this.#view.adoptHosts(makePlan({ ...this.#order, hosts: membersOf(this.#newHosts) }));
      this.#newHosts = undefined;
      return [];
    } catch (error) {
      return masked(findingsOf(error), this.#order.secrets);
    }
  }

  *#walk(): Generator<Step, undefined> {
    const [{ journal }, { isDry }] = [this.#context, this.plan];
    this.#reportEntries(notesAbout(journal.closed, "closed by --close-entries"));
    if (this.#isRefused()) return;
    if (!isDry) yield* this.#cleanUpFirst();
    yield* this.#walkBatches();
    if (!isDry) yield* this.#catchUp();
    if (!this.#order.isDry) {
      const hasSucceeded = this.#listStopped().size === 0 && this.#unrepaired.length === 0;
      if (hasSucceeded && !this.#isRefused()) {
        this.#reportEntries(notesAbout(this.#listEarlierWork(), "warning: still open"));
      }
      return;
    }
    const unseen = journal.listInherited().filter(({ isReported }) => !isReported)
      .map(({ owner, inherited }) => [owner, inherited] as const);
    this.#reportEntries(notesAbout([...unseen, ...journal.listUnmatched()], INHERITED));
  }

  #listEarlierWork(): (readonly [string, readonly JournalEntry[]])[] {
    const { journal } = this.#context;
    const open = journal.listInherited().filter((work) => journal.isOpen(work));
    return [...open.map((e) => [e.owner, e.inherited] as const), ...journal.listUnmatched()];
  }

  *#cleanUpFirst(): Generator<Step, undefined> {
    const { view, journal } = this.#context;
    for (const [leaf, sids] of listEarlyCleanups(view, journal.listInherited())) {
      yield* splitStep(view, [[leaf], sids]);
      for (const sid of sids.filter((sid) => !this.#failed.has(sid))) {
        view.results.forget(leaf, sid);
        journal.rewind(leaf, sid);
      }
    }
  }

  /** Runs the tasks that a later batch has triggered after their turn, one host at a time. */
  *#catchUp(): Generator<Step, undefined> {
    const { view, journal } = this.#context;
    for (
      const { pacer, steps }
        of this.#order.batches && this.#listStopped().size + this.#unrepaired.length === 0
          ? this.plan.groups
          : []
    ) {
      for (const sids of pacer ? this.plan.sids.map((sid) => [sid]) : [this.plan.sids]) {
        for (const leaf of steps.flat()) {
          const due = (leaf.isOnKeeper ? [KEEPER] : sids).filter((sid) =>
            journal.listDue(leaf, sid).some(({ tracked, skipped }) =>
              tracked.kind !== "batch" && !skipped.has(leaf)
            )
          );
          const selected = selectedBy(view, leaf, due);
          for (const sid of selected.length > 0 && runsOnce(leaf) ? selected : due) {
            view.results.forget(leaf, sid);
            yield [[leaf], [sid]];
          }
        }
      }
    }
  }

  *#walkBatches(): Generator<Step, undefined> {
    const { batches } = this.#order;
    if (batches === undefined) yield* this.#walkBatch();
    for (const batch of batches ? batchesOf(this.plan, batches.size, this.#unfinished.order) : []) {
      this.#isGivenUp ||= this.#countTolerated() < 0 || this.#unrepaired.length > 0;
      // A host that has waited for this batch may still have `always` tasks.
      const left = [...batch].filter(([sid]) => !this.#isGivenUp || this.#lanes.has(sid));
      if (left.length > 0) yield* this.#walkBatch(new Map(left));
      for (const [sid] of left) this.#context.journal.endBatch(sid);
    }
  }

  *#walkBatch(batch?: Batch): Generator<Step, undefined> {
    for (const step of stepsOf(this.#view, this.#unfinished.order, batch)) {
      if (this.#isRefused()) return;
      const tolerated = this.#countTolerated();
      if (this.#unrepaired.length === 0 && !this.plan.isDry && tolerated >= 0) {
        this.#unrepaired = this.#unfinished.listBlocking(step, tolerated);
      }
      yield step;
    }
  }

  #reportEntries(notes: readonly EntryNote[]): void {
    const { what, isDry } = this.#order;
    for (const { sid, name, note } of notes) {
      this.#onReport({
        sid,
        name,
        module: "pending",
        address: undefined,
        place: placeOfUnit(what),
        status: isDry ? "changed" : "skipped",
        isIgnored: false,
        attempts: 0,
        notes: [note],
        diff: "",
        faults: [],
      }, () => undefined);
    }
  }

  #end(): RunAction {
    if (this.#isRefused()) {
      return { kind: "lock", faults: this.#refusals, journal: "refused" };
    }
    if (this.#failed.size > 0) return { kind: "lock", faults: [] };
    const open = this.#context.journal.list();
    if (this.#unrepaired.length > 0) {
      const faults = findingsAboutUnrepaired(open, this.plan, this.#unrepaired);
      return { kind: "lock", faults, journal: "open" };
    }
    const { stalled } = this.#context.journal;
    const selected = [...this.#context.journal.listSelected()];
    const skipped = new Map(selected.filter(([sid]) => stalled.size === 0 || stalled.has(sid)));
    const faults = findingsAboutSkipped(skipped, this.plan);
    if (faults.length > 0 && !this.plan.isDry) return { kind: "lock", faults, journal: "open" };
    try {
      const { value: state, references = [], secretPaths = [] } =
        finalState(this.#view, this.#order.input) ?? {};
      return {
        kind: "commit",
        state,
        ...references.length > 0 && { references },
        ...secretPaths.length > 0 && { secretPaths },
      };
    } catch (error) {
      return { kind: "lock", faults: masked(findingsOf(error), this.plan.secrets) };
    }
  }
}

/** @throws SourceError with the problems of the whole run, or only of its input. */
export function validateRunSpec(order: RunSpec, isInputOnly: boolean): void {
  try {
    if (isInputOnly) return void acceptInput(order);
    preflight(makePlan(order));
  } catch (error) {
    throw new SourceError(masked(findingsOf(error), order.secrets));
  }
}
