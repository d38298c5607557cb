// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks the progress of one host in a run: batches its next tasks into requests and records the
 * results.
 *
 * @module
 */

import {
  type RenderedTask,
  type TaskEvent,
  TaskStatus,
} from "../../../proto/gen/soul/keeper_pb.ts";
import type { Contract } from "../input/field.ts";
import { isNotBegun } from "../modules/ansible_role.ts";
import { restartsAgent } from "../modules/restart_states.ts";
import { evaluateResult, failureOf, lostResult, type SentTask } from "./evaluate_result.ts";
import type { TaskEnd } from "./execution.ts";
import type { Journal } from "./journal.ts";
import { idOf, marksHost } from "./journal_entry.ts";
import type { OpenWork } from "./open_work.ts";
import { chainOf, type Entry, mayMakeSecrets, needsServerEvaluation } from "./outline.ts";
import { lengthOf, MAX_REQUEST_LENGTH, renderTask } from "./render.ts";
import { checkRequisites, LATER, SKIPPED, unknown } from "./requisites.ts";
import { hasFailed, type Result } from "./results.ts";
import type { Iteration, View } from "./view.ts";

/** A batch of tasks for one host that can run without evaluating results in between. */
export interface HostRequest {
  /** The host that runs the tasks, which may do so for another host. */
  readonly sid: string;
  /** The sequence number of the request for this host, starting at 0. */
  readonly passage: number;
  /** The delay before sending the request, when it retries a task. */
  readonly delayMs: number;
  readonly tasks: RenderedTask[];
}

/** A pending task, or one pending item of its loop. */
export interface Job {
  readonly entry: Entry;
  /** The iteration to run. Absent until the task is known to apply to this host. */
  readonly turn?: Iteration;
  /** Whether more iterations of the task follow. */
  readonly hasNext?: boolean;
  sent?: SentTask;
  attempts: number;
  /**
   * Whether any attempt changed the host. The change is reported even if the last attempt made
   * none.
   */
  hasChanged?: boolean;
  /** Whether an attempt failed after a change, or without saying whether it made one. */
  isInDoubt?: boolean;
  /** Whether an attempt has started on the host, or may have. */
  hasRun?: boolean;
  /** Whether the conditions of the task have skipped it. */
  isExcluded?: boolean;
  /** Set if the task was skipped because the run had failed. */
  isStopped?: true;
  result?: Result;
}

const PENDING = 'warning: "onchanges" triggered this task, so it stays pending until it succeeds';

/** The note of work that an earlier run left open. */
export const INHERITED = "pending since an earlier run";

/** What the hosts of a run share. */
export interface RunContext {
  readonly view: View;
  readonly journal: Journal;
  /** The number of requests that each host has received. */
  readonly passages: Map<string, number>;
  /** The hosts that get no further requests. */
  readonly lost: Set<string>;
}

/** The state of one host in a run. */
export class HostProgress {
  readonly sid: string;
  readonly #view: View;
  readonly #context: RunContext;
  readonly #onEnd: (job: Job, result: Result) => void;
  /** The remaining jobs of the step, in reverse order. */
  #ahead: Job[] = [];
  /** The jobs of the in-flight request, and the jobs between them that need no host. */
  #taken: Job[] = [];
  #told = 0;
  #out: Job[] = [];
  /** The receiver of the in-flight request, and its number. */
  #target = "";
  #passage = 0;
  #planIndex = 0;
  #isRescuing = false;
  /** The ended jobs of the current task. */
  #ends: { readonly turn: Iteration | undefined; readonly end: TaskEnd }[] = [];

  /** Set when a dry run did not send a task, whose effect a later task may depend on. */
  #hasWithheld = false;

  /** `onEnd` is called for each job, in source order. */
  constructor(sid: string, context: RunContext, onEnd: (job: Job, result: Result) => void) {
    this.sid = sid;
    [this.#context, this.#view] = [context, context.view];
    this.#onEnd = onEnd;
  }

  /** Starts a step with the given tasks. */
  begin(entries: readonly Entry[], hasRunFailed: boolean): void {
    this.#ahead = entries.map((entry) => ({ entry, attempts: 0 })).reverse();
    this.#isRescuing = hasRunFailed;
  }

  /** Returns the next request of the step, or `undefined` when the step is complete. */
  request(): HostRequest | undefined {
    [this.#taken, this.#out, this.#told] = [[], [], 0];
    let length = 0;
    for (let job = this.#ahead.pop(); job !== undefined; job = this.#ahead.pop()) {
      const decision = this.#tryToDecide(job);
      if (decision === undefined) continue;
      const isAlone = decision !== LATER && "task" in decision &&
        (restartsAgent(decision.task) || job.turn?.delegate !== undefined);
      if (
        decision === LATER ||
        "task" in decision &&
          ((length += lengthOf(decision.task)) > MAX_REQUEST_LENGTH || isAlone) &&
          this.#out.length > 0
      ) {
        this.#ahead.push(job);
        break;
      }
      this.#taken.push(job);
      if ("status" in decision) {
        this.#hasWithheld ||= decision.status === "unknown";
        this.#settle(job, decision);
        continue;
      }
      decision.task.planIndex = job.sent?.task.planIndex ?? this.#planIndex++;
      job.sent = decision;
      if (job.attempts++ === 0) this.#context.journal.begin(job, this.sid);
      this.#out.push(job);
      if (isAlone) break;
      // After a failure the agent skips the rest of a request, which here may still have to run.
      if (this.#isRescuing || this.#hasWithheld || needsServerEvaluation(decision.action)) break;
    }
    const [first] = this.#out;
    if (first === undefined) return undefined;
    const { passages } = this.#context;
    this.#target = first.turn?.delegate ?? this.sid;
    this.#passage = passages.get(this.#target) ?? 0;
    passages.set(this.#target, this.#passage + 1);
    return {
      sid: this.#target,
      passage: this.#passage,
      delayMs: first.attempts > 1 ? first.sent?.action.delayMs ?? 0 : 0,
      tasks: this.#out.flatMap(({ sent }) => sent?.task ?? []),
    };
  }

  /** Whether a message belongs to the in-flight request. */
  awaits(passage: number): boolean {
    return this.#out.length > 0 && passage === this.#passage;
  }

  /** Returns a job of the in-flight request. */
  findSent(passage: number, index: number): Job | undefined {
    return this.awaits(passage) ? this.#out[index] : undefined;
  }

  /** Records a task event. Late and duplicate events are ignored. */
  record(event: TaskEvent): void {
    const job = this.#out[event.taskIdx];
    if (
      !this.awaits(event.passage) || job?.sent === undefined || job.result ||
      this.#ahead.at(-1) === job
    ) return;
    if (
      event.status === TaskStatus.CANCELLED && this.#isStopped(job.entry)
    ) {
      return this.#settle(job, SKIPPED);
    }
    const { action, isDry } = job.sent;
    const last = evaluateResult(event, job.sent);
    job.hasRun ||= event.status !== TaskStatus.SKIPPED && !isNotBegun(event.error?.code);
    // A task that was stopped cannot list its changes.
    job.isInDoubt ||= hasFailed(last) &&
      (event.changes.length > 0 || last.isStopped === true && event.error !== undefined);
    job.hasChanged ||= event.status === TaskStatus.CHANGED && action.changedWhen === undefined;
    const result = job.hasChanged && last.status === "ok"
      ? { ...last, status: "changed" as const }
      : last;
    if (
      result.wantsRetry && needsServerEvaluation(action) && job.attempts < action.attempts && !isDry
    ) {
      this.#ahead.push(job);
    } else if (this.#hasWithheld && hasFailed(result)) {
      this.#settle(job, {
        status: "unknown",
        notes: result.faults?.map(({ message }) => `would fail as the host is now: ${message}`) ??
          [],
      });
    } else this.#settle(job, result);
  }

  /** Ends the request. A task without an answer may or may not have run, and counts as failed. */
  finish(loss: string | undefined, wasSent: boolean): void {
    const open = this.#out.filter((job) => job.result === undefined && this.#ahead.at(-1) !== job);
    if (loss !== undefined || open.length > 0) this.#context.lost.add(this.#target);
    for (const job of wasSent ? open : []) job.isInDoubt = job.hasRun = true;
    for (const job of open) this.#settle(job, lostResult(job.entry.task.node.place, loss));
    this.#out = [];
  }

  #settle(job: Job, result: Result): void {
    job.result = result;
    for (let next = this.#taken[this.#told]; next?.result; next = this.#taken[++this.#told]) {
      // A loop that was skipped as a whole has no items.
      if (next.turn || next.result !== SKIPPED) {
        this.#view.results.add(next.entry, this.sid, next.result);
      }
      this.#isRescuing ||= hasFailed(next.result);
      const inherited = this.#listInherited(next);
      this.#track(next, next.result);
      this.#onEnd(next, this.#withJournalNotes(next, next.result, inherited));
    }
  }

  #track(job: Job, result: Result): void {
    const [{ entry, turn, sent, isInDoubt = false, hasRun = false }, { journal }] = [
      job,
      this.#context,
    ];
    if (sent !== undefined) {
      const canChange = sent.action.changedWhen !== false && sent.task.params?.read_only !== true;
      journal.settle(job, this.sid, {
        hasRun,
        hasSucceeded: !hasFailed(result),
        hasChanged: result.status === "changed" || isInDoubt && canChange && hasFailed(result),
        hasFailed: result.status === "timed_out" ||
          hasFailed(result) && !result.isStopped && !this.#isLost(job),
        role: result.role,
      });
    }
    this.#ends.push({ turn, end: this.#endOf(job, result) });
    if (job.hasNext) return;
    const ends = Map.groupBy(this.#ends.splice(0), ({ end }) => end);
    const end = (["missed", "done", "excluded"] as const).find((each) => ends.has(each));
    const missed = ends.get("missed")?.flatMap(({ turn }) => turn ?? []) ?? [];
    journal.end(entry, this.sid, end ?? "untriggered", missed);
  }

  #endOf(job: Job, result: Result): TaskEnd {
    if (result.status !== "skipped") return hasFailed(result) ? "missed" : "done";
    if (this.#isStopped(job.entry) || this.#isLost(job)) return "missed";
    if (job.isExcluded) return "excluded";
    if (job.turn === undefined) return "untriggered";
    // The other items of a loop are done if an earlier run has finished them.
    return this.#isRescuing ? "missed" : "done";
  }

  /** In a dry run, open work is drift even if its module cannot predict a change. */
  #withJournalNotes({ entry }: Job, result: Result, inherited: readonly OpenWork[]): Result {
    const [{ journal }, { isDry }] = [this.#context, this.#view.plan];
    const withNote = (note: string) => ({ ...result, notes: [...result.notes ?? [], note] });
    if (hasFailed(result) || result.status === "skipped" && !result.isBlind) {
      const isPending = (this.#isRescuing || this.#view.plan.deselected.has(entry)) &&
        journal.listDue(entry, this.sid).some(({ tracked }) => tracked.kind === "onchanges");
      return isPending && !isDry ? withNote(PENDING) : result;
    }
    if (inherited.length === 0) return result;
    if (!isDry) return withNote(INHERITED);
    for (const work of inherited) work.isReported = true;
    const ids = new Set(inherited.flatMap((work) => work.inherited.map(idOf)));
    return { ...withNote(`${INHERITED}: entry ${[...ids].join(", ")}`), status: "changed" };
  }

  /** Returns the work of earlier runs that makes a job run without a trigger, the outermost first. */
  #listInherited({ entry, turn }: Pick<Job, "entry" | "turn">): OpenWork[] {
    return this.#context.journal.listDue(entry, this.sid).filter((work) =>
      work.isInherited && !marksHost(work.tracked) && (!turn || work.inheritsItem(turn))
    );
  }

  /** Returns the task or block whose triggers an earlier run has met. */
  #findEntered(job: Job): Entry | undefined {
    const due = this.#context.journal.listDue(job.entry, this.sid).filter((e) => e.isInherited);
    // The entry of a triggered task knows its unfinished items, and that of `serial` does not.
    const hasOnlyMarks = due.every(({ tracked }) => marksHost(tracked));
    return (hasOnlyMarks ? due : this.#listInherited(job)).at(-1)?.tracked.entry;
  }

  /** Returns the block that an earlier run has begun, if it still needs this `always` task. */
  #findBegunBlock(entry: Entry): Entry | undefined {
    return this.#listInherited({ entry }).findLast(({ tracked }) => tracked.kind === "always")
      ?.tracked.entry;
  }

  #isLost({ entry, turn }: Job): boolean {
    return this.#context.lost.has(turn?.delegate ?? (entry.delegator ? "" : this.sid));
  }

  /** After a failure, only `onfail` tasks run, and the `always` of blocks that this host began. */
  #isStopped(entry: Entry): boolean {
    const { onfail, cleanup, isOnKeeper } = entry;
    if (!this.#isRescuing || onfail.length > 0) return false;
    if (cleanup === undefined) return true;
    const [{ results, plan }, { body, block }] = [this.#view, cleanup];
    const hasBegun = this.#findBegunBlock(entry) === block ||
      (isOnKeeper ? [this.sid, ...plan.sids] : [this.sid]).some((sid) =>
        results.of(body, sid).some(({ status }) => status !== "skipped")
      );
    return !hasBegun || results.of(block.leaves.slice(body.length), this.sid).some(hasFailed);
  }

  #tryToDecide(job: Job): Result | SentTask | typeof LATER | undefined {
    const { entry } = job;
    const { plan, results } = this.#view;
    try {
      return this.#decide(job);
    } catch (error) {
      const failure = failureOf(error);
      // The preceding tasks run first, and may make this task unnecessary.
      if (this.#out.length > 0) return LATER;
      if (plan.isDry && failure.faults?.[0]?.code === "secret_missing") {
        const makers = plan.leaves.filter(mayMakeSecrets);
        if (results.of(makers, this.sid).some(({ status }) => status === "changed")) {
          return unknown(makers);
        }
      }
      const lacksFields = plan.isDry && failure.faults?.[0]?.code === "expression_failed" &&
        results.of(entry.reads, this.sid).some(({ status }) => status === "changed");
      return lacksFields ? unknown(entry.reads) : failure;
    }
  }

  /** Returns `undefined` if the job was replaced by one job for each of its iterations. */
  #decide(job: Job): Result | SentTask | typeof LATER | undefined {
    const { entry, turn } = job;
    const [view, { sid }] = [this.#view, this];
    if (this.#isLost(job)) {
      return this.#isRescuing ? SKIPPED : lostResult(entry.task.node.place);
    }
    if (this.#isStopped(entry)) {
      // A host that the task does not select has missed nothing.
      if (!view.plan.deselected.has(entry) && view.mayBeFor(entry, sid)) job.isStopped = true;
      return SKIPPED;
    }
    if (view.plan.deselected.has(entry)) return SKIPPED;
    if (view.runsElsewhere(entry, sid) && !this.#findBegunBlock(entry)) {
      job.isExcluded = true;
      return SKIPPED;
    }
    const entered = this.#findEntered(job);
    const gate = checkRequisites(view, entry, sid, this.#out, entered);
    if (gate === LATER) return LATER;
    if (gate === SKIPPED) return SKIPPED;
    if (turn === undefined) {
      const blind = view.plan.isDry
        ? chainOf(entry).find(({ reads }) => reads.some((each) => view.results.isBlind(each)))
        : undefined;
      if (blind !== undefined && this.#out.length > 0) return LATER;
      if (blind !== undefined) return view.isRuledOut(blind, sid) ? SKIPPED : unknown(blind.reads);
      const isSelected = view.isFor(entry, sid, this.#findBegunBlock(entry));
      const turns = isSelected ? view.listIterations(entry, sid) : [];
      if (isSelected) this.#context.journal.beginLoop(entry, sid, turns);
      job.isExcluded = turns.length === 0;
      for (const [index, turn] of turns.reverse().entries()) {
        this.#ahead.push({ entry, turn, attempts: 0, hasNext: index > 0 });
      }
      return turns.length === 0 ? SKIPPED : undefined;
    }
    if ("status" in gate) return gate;
    const { action, node: { place } } = entry.task;
    const ofHost = turn.delegate ? view.plan.scopeOf(turn.delegate) : turn.scope;
    const placement = { plan: view.plan, entry, sid: turn.delegate ?? sid };
    const task = renderTask(entry.task, turn.scope, ofHost, placement);
    if (task === undefined || action.kind !== "module") return { status: "ok" };
    const journal = action.findRole && Object(this.#context.journal.roles.describe(job, sid));
    return {
      action,
      task: { ...task, ...gate, ...journal && { params: { ...task.params, journal } } },
      place,
      scope: turn.scope,
      output: this.#outputOf(entry),
      isDry: view.plan.isDry,
    };
  }

  #outputOf(entry: Entry): Contract {
    const { what } = this.#view.plan;
    const applied = chainOf(entry).map(({ task }) => task.action).find((action) =>
      action.kind === "apply"
    );
    return applied?.destiny?.output ?? ("output" in what ? what.output : new Map());
  }
}
