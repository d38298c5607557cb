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
import type { TaskEvent } from "../../../proto/gen/soul/keeper_pb.ts";
import {
  type Finding,
  findingsOf,
  showInvisible,
  SourceError,
  type SourcePosition,
} from "../finding.ts";
import type { Secrets } from "../secrets.ts";
import { type Batch, batchesOf } from "./batches.ts";
import { type CommandOutput, commandOutputOf } from "./command_output.ts";
import {
  HostProgress,
  type HostRequest,
  INHERITED,
  type Job,
  type RunContext,
} from "./host_progress.ts";
import { Journal } from "./journal.ts";
import type { OpenEntries } from "./journal_entry.ts";
import {
  type EntryNote,
  findingsAbout,
  findingsAboutUnrepaired,
  listRefusals,
  notesAbout,
} from "./journal_report.ts";
import { mayChangeHosts, runsOnce } from "./outline.ts";
import { acceptInput, makePlan, membersOf, placeOfUnit, type Plan, type RunSpec } from "./plan.ts";
import { finalState, preflight } from "./preflight.ts";
import { listEarlyCleanups, type RepairOrder, repairOrderOf } from "./repair_order.ts";
import { hasFailed, KEEPER, type Result, type Status } from "./results.ts";
import { listUnrepaired, selectedBy, splitStep, type Step, stepsOf } from "./schedule.ts";
import { View } from "./view.ts";

/** The next action that the caller must take for a run. */
export type RunAction =
  | { readonly kind: "request"; readonly request: HostRequest }
  | { readonly kind: "wait" }
  | { readonly kind: "commit"; readonly state: ValueMap | undefined }
  /** `faults` lists run-level errors, such as an invalid state. Task errors are in the reports. */
  | {
    readonly kind: "lock";
    readonly faults: readonly Finding[];
    /** Set if no task has failed, but open journal entries have refused the run, or remain after it. */
    readonly journal?: "refused" | "open";
  };

/** The result of a task on a host, with secrets masked. */
export interface TaskReport {
  readonly sid: string;
  readonly name: string;
  /** The module state, or `assert` for an assertion. */
  readonly module: string;
  /** The task's `id` or `register`. */
  readonly address: string | undefined;
  readonly place: SourcePosition;
  readonly status: Status;
  /** Whether the module failed, and `failed_when` ignored the error. */
  readonly isIgnored: boolean;
  readonly attempts: number;
  readonly notes: readonly string[];
  readonly diff: string;
  /** Set for a task with `no_log`. */
  readonly isUnlogged?: true;
  readonly faults: readonly Finding[];
}

/** Receives each result. `readOutput` is valid during the call, and masks the output on demand. */
export type OnReport = (report: TaskReport, readOutput: () => CommandOutput | undefined) => void;

/** The state machine of one run. */
export class Run {
  readonly #order: RunSpec;
  readonly #onReport: OnReport;
  readonly #view: View;
  readonly #lanes = new Map<string, HostProgress>();
  readonly #context: RunContext;
  readonly #refusals: readonly Finding[];
  readonly #steps: Iterator<Step, undefined>;
  /** The hosts that have a request, each with the host whose tasks it runs. */
  readonly #busy = new Map<string, HostProgress>();
  #ready: HostProgress[] = [];
  readonly #failed = new Set<string>();
  /** Whether more hosts have failed than a run in batches allows. */
  #isGivenUp = false;
  /** The broken hosts because of which the run has stopped before a `serial` block. */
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
    this.#refusals = listRefusals(this.#view, journal);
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
      const isStalled = this.#context.journal.isStalled || this.#unrepaired.length > 0;
      const stopsAll = this.#isGivenUp || isStalled && !this.plan.isDry ||
        (this.#order.areHostsApart ? this.#failed.has(KEEPER) : this.#failed.size > 0);
      for (const lane of this.#ready) lane.begin(entries, stopsAll || this.#failed.has(lane.sid));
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

  /** Ends a request. `loss` is the reason why the host gets no further requests, if any. */
  finish(sid: string, passage: number, loss?: string, wasSent = true): void {
    const lane = this.#busy.get(sid);
    if (!lane?.awaits(passage)) return;
    lane.finish(loss, wasSent);
    this.#busy.delete(sid);
    this.#ready.push(lane);
  }

  #openLane(sid: string): HostProgress {
    const lane = new HostProgress(sid, this.#context, (job, result) => {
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
    if (this.#refusals.length > 0) return;
    if (!isDry) yield* this.#cleanUpFirst();
    yield* this.#walkBatches();
    if (!isDry) {
      yield* this.#catchUp();
      this.#reportEntries(notesAbout(journal.unmatched, "warning: still open"));
      return;
    }
    const unseen = journal.listInherited().filter(({ isReported }) => !isReported)
      .map(({ owner, inherited }) => [owner, inherited] as const);
    this.#reportEntries(notesAbout([...unseen, ...journal.unmatched], INHERITED));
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
      const { pacer, steps } of this.#order.batches && this.#failed.size === 0
        ? this.plan.groups
        : []
    ) {
      for (const sids of pacer ? this.plan.sids.map((sid) => [sid]) : [this.plan.sids]) {
        for (const leaf of steps.flat()) {
          const due = (leaf.isOnKeeper ? [KEEPER] : sids).filter((sid) =>
            journal.listDue(leaf, sid).some(({ isSkipped }) => !isSkipped)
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
    const { view, journal } = this.#context;
    const repair = repairOrderOf(view, journal.listInherited(), journal.unmatched);
    if (batches === undefined) yield* this.#walkBatch(repair);
    for (const batch of batches ? batchesOf(this.plan, batches.size, repair) : []) {
      this.#isGivenUp ||= this.#failed.size > (batches?.maxFailures ?? 0);
      // A host that has waited for this batch may still have `always` tasks.
      const left = [...batch].filter(([sid]) => !this.#isGivenUp || this.#lanes.has(sid));
      if (left.length > 0) yield* this.#walkBatch(repair, new Map(left));
    }
  }

  *#walkBatch(repair: RepairOrder, batch?: Batch): Generator<Step, undefined> {
    const { view, journal } = this.#context;
    for (const step of stepsOf(view, repair, batch)) {
      if (this.#unrepaired.length === 0 && !this.plan.isDry) {
        this.#unrepaired = listUnrepaired(view, journal, repair, step);
      }
      yield step;
    }
  }

  #reportEntries(notes: readonly EntryNote[]): void {
    const { what, isDry } = this.plan;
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
    if (this.#refusals.length > 0) {
      return { kind: "lock", faults: this.#refusals, journal: "refused" };
    }
    if (this.#failed.size > 0) return { kind: "lock", faults: [] };
    const open = this.#context.journal.list();
    if (this.#unrepaired.length > 0) {
      const faults = findingsAboutUnrepaired(open, this.plan, this.#unrepaired);
      return { kind: "lock", faults, journal: "open" };
    }
    const selected = this.#context.journal.listSelected();
    const faults = findingsAbout(selected, this.plan, "The run is incomplete, because");
    if (faults.length > 0 && !this.plan.isDry) return { kind: "lock", faults, journal: "open" };
    try {
      return { kind: "commit", state: finalState(this.#view) };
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

function masked(findings: readonly Finding[], secrets: Secrets): Finding[] {
  const mask = (text: string) => showInvisible(secrets.mask(text));
  return findings.map(({ inputPath, ...finding }) => ({
    ...finding,
    ...inputPath !== undefined && { inputPath: mask(inputPath) },
    message: mask(finding.message),
  }));
}

function reportOf(
  sid: string,
  { entry: { task }, turn, attempts, sent }: Job,
  result: Result,
  secrets: Secrets,
): TaskReport {
  const { status, notes = [], diff = "", faults = [] } = result;
  const { action, node } = task;
  const name = turn?.delegate ? `${task.name} (on ${turn.delegate})` : task.name;
  const ignored = hasFailed(result) ? undefined : result.fields?.["ignored_error"];
  const head = {
    sid,
    name,
    module: action.kind === "module" ? action.module : action.kind,
    address: task.register ?? node.get("id")?.text,
    place: node.place,
    status,
    isIgnored: ignored !== undefined,
    attempts,
  };
  if (action.kind === "module" && action.isUnlogged) {
    return {
      ...head,
      isUnlogged: true,
      notes: head.isIgnored ? ["ignored error"] : [],
      diff: "",
      faults: faults.map((fault) => ({ ...fault, message: 'Hidden by "no_log"' })),
    };
  }
  const hidesDiff = status === "changed" && sent?.task.noDiff &&
    /^core\.(file|line)\./.test(sent.task.module);
  return {
    ...head,
    name: turn?.label === undefined ? name : `${name} [${secrets.mask(turn.label)}]`,
    notes: [
      ...notes.map((note) => secrets.mask(note)),
      ...head.isIgnored ? [`ignored error: ${secrets.mask(String(ignored))}`] : [],
      ...hidesDiff ? ["the diff contains a secret and is not shown"] : [],
    ],
    diff: secrets.mask(diff),
    faults: masked(faults, secrets),
  };
}
