// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Follows the events of a role, to tell what it still owes. Ansible forgets its notifications when
 * it is stopped or a task fails, and the next run would find nothing to change.
 *
 * @module
 */

import { isPackageManager, shortNameOf } from "../../destiny/modules/ansible_actions.ts";
import { isInert } from "../../destiny/modules/ansible_differences.ts";
import {
  HIDDEN,
  mergeOwed,
  type OwedWork,
  type RoleStep,
} from "../../destiny/modules/ansible_owed.ts";
import type { ResultEvent, RoleEvent, StartEvent } from "./events.ts";

type Notification = OwedWork["notified"][number];
type Unfinished = OwedWork["unfinished"][number];

function keyOf({ task, subject }: RoleStep): string {
  return `${task} ${subject}`;
}

export class RoleProgress {
  readonly #earlier: OwedWork;
  readonly #others: ReadonlyMap<string, OwedWork>;
  /** The steps that count as changed, because the handlers of their earlier changes are owed. */
  readonly #changedEarlier: ReadonlySet<string>;
  #notified: Notification[];
  /** Those of the running task, which may have changed the host if it is stopped. */
  #inDoubt: Notification[] = [];
  /** Those whose handlers have begun. One can have several handlers, so all must succeed first. */
  readonly #flushing = new Set<string>();
  readonly #handled = new Set<string>();
  /** Those for which a handler has passed its conditions, and those of the latest handler. */
  readonly #served = new Set<string>();
  #serving: readonly string[] = [];
  readonly #changed: RoleStep[] = [];
  readonly #begun = new Set<string>();
  readonly #succeeded = new Set<string>();
  readonly #skipped = new Set<string>();
  /** The items of the running task, or else of the last one that can change the host. */
  #latest: Unfinished[] = [];
  #failed: Unfinished[] = [];
  #isRunning = false;
  #hasHandlerFailed = false;
  #hasChanged = false;
  #hasReachedLastStep = false;
  #hasEnded = false;

  /** `others` has the work of other variables, by its subject. */
  constructor(earlier: OwedWork, others: ReadonlyMap<string, OwedWork>) {
    [this.#earlier, this.#others, this.#notified] = [earlier, others, [...earlier.notified]];
    const foreign = mergeOwed([...others.values()]).notified.filter(({ subject }) =>
      subject !== HIDDEN
    );
    this.#changedEarlier = new Set([...earlier.notified, ...foreign].map(keyOf));
  }

  get hasEarlierWork(): boolean {
    return this.#changedEarlier.size + this.#earlier.unfinished.length > 0;
  }

  /** The notifications of earlier runs that the role's tasks have not brought to their handlers. */
  get due(): string[] {
    const foreign = [...this.#others.values()].flatMap(({ notified }) =>
      notified.filter((e) => this.#hasRun(e))
    );
    const all = [...this.#earlier.notified, ...foreign].map(({ handler }) => handler);
    return [...new Set(all).difference(this.#handled)];
  }

  get owed(): OwedWork {
    const earlier = this.#earlier.unfinished.filter(({ task }) => !this.#succeeded.has(task));
    const unfinished = [...earlier, ...this.#failed, ...this.#hasEnded ? [] : this.#latest];
    const notified = [...this.#notified, ...this.#inDoubt, ...this.skipped.notified];
    return mergeOwed([{
      changed: [...this.#earlier.changed, ...this.#changed],
      notified,
      unfinished,
    }]);
  }

  /**
   * The earlier work that the conditions of this run have skipped. A handler is rightly skipped only
   * if its conditions could see the change, because the task that made it has run again.
   */
  get skipped(): OwedWork {
    // `meta: end_host` skips the rest of the role, and also the step that notifies earlier handlers.
    const hasEndedEarly = this.#hasEnded && !this.#hasReachedLastStep;
    const isSkipped = (task: string) => hasEndedEarly || this.#skipped.has(task);
    return {
      changed: this.#earlier.changed,
      notified: this.#earlier.notified.filter(({ task, handler }) =>
        this.#handled.has(handler)
          ? !this.#begun.has(task) && !this.#served.has(handler)
          : hasEndedEarly
      ),
      unfinished: this.#earlier.unfinished.filter(({ task, includes }) =>
        !this.#begun.has(task) && [task, ...includes].some(isSkipped)
      ),
    };
  }

  /** After a success: the subjects of the other work whose very steps this run has taken. */
  get corrected(): string[] {
    const isElsewhere = (step: RoleStep) =>
      this.#begun.has(step.task) && !this.#begun.has(keyOf(step));
    return [...this.#others].flatMap(([subject, { changed, notified, unfinished }]) =>
      [...notified, ...unfinished].every((step) => this.#hasRun(step)) && !changed.some(isElsewhere)
        ? subject
        : []
    );
  }

  /** A condition of a handler may read the registered result, so that must show the change again. */
  countsAsChanged(step: RoleStep): boolean {
    return this.#changedEarlier.has(keyOf(step));
  }

  record(event: RoleEvent): void {
    if (event.kind === "handler") {
      this.#serving = event.names;
      for (const name of event.names) this.#flushing.add(name);
    }
    if (event.kind === "start") this.#start(event);
    if (event.kind === "result") this.#finish(event);
    if (event.kind === "pending" || event.kind === "end") this.#endFlush();
    this.#hasReachedLastStep ||= event.kind === "pending";
    this.#hasEnded ||= event.kind === "end";
  }

  #hasRun(step: RoleStep): boolean {
    return step.subject !== HIDDEN &&
      this.#begun.has(step.subject === "" ? step.task : keyOf(step));
  }

  #start({ task, subject, includes, name, notify, isHandler, isReadOnly, use }: StartEvent): void {
    if (!isHandler) this.#endFlush();
    else for (const each of this.#serving) this.#served.add(each);
    this.#begun.add(task).add(keyOf({ task, subject }));
    this.#inDoubt.push(...notify.map((handler) => ({ task, subject, handler })));
    if (isInert(use.action)) return;
    // The change that a check tests says better what the role acts on, and a correction may alter the check.
    const own = {
      task,
      subject: isReadOnly && this.#notified.length > 0 ? "" : subject,
      name,
      includes,
    };
    this.#latest = [...this.#isRunning ? this.#latest : [], own];
    this.#isRunning = true;
  }

  #finish(event: ResultEvent): void {
    const { task, includes, name, status, isChanged, isHandler } = event;
    for (const { handler, ...step } of isChanged ? this.#inDoubt : []) {
      this.#notified.push({ ...step, handler });
      this.#changed.push(step);
    }
    if (status === "skipped") this.#skipped.add(task);
    else if (status !== "failed") this.#succeeded.add(task);
    else if (this.#mayBeHalfway(event)) {
      this.#failed = this.#isRunning ? this.#latest : [{ task, subject: "", name, includes }];
    }
    this.#hasHandlerFailed ||= isHandler && status === "failed";
    this.#hasChanged ||= isChanged;
    [this.#inDoubt, this.#isRunning] = [[], false];
  }

  /** A corrected run rightly skips `fail`, and need not repeat a check before which nothing changed. */
  #mayBeHalfway({ action, isReadOnly }: ResultEvent): boolean {
    if (shortNameOf(action) === "fail") return false;
    return this.#hasChanged || this.#isRunning && !isReadOnly && !isPackageManager(action);
  }

  #endFlush(): void {
    if (!this.#hasHandlerFailed) {
      this.#notified = this.#notified.filter(({ handler }) => !this.#flushing.has(handler));
      for (const name of this.#flushing) this.#handled.add(name);
    }
    this.#flushing.clear();
    this.#hasHandlerFailed = false;
  }
}
