// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracks the tasks of open work whose conditions read results. Half of an update can make such a
 * condition false, as when a version test passes although the service was not started. Once a task
 * under a condition has begun, skipping the other tasks under it does not finish them.
 *
 * @module
 */

import type { Expression } from "../expression/expression.ts";
import type { JournalEntry, Subject } from "./journal_entry.ts";
import type { Execution } from "./execution.ts";
import { chainOf, type Entry } from "./outline.ts";
import type { ItemSubjects } from "./subjects.ts";
import { isReadOnly } from "./task_effects.ts";

/** Equal texts are one condition only within one application of a destiny. */
interface Condition extends Pick<Entry, "registers"> {
  readonly text: string;
}

function readsResults(
  { reads, parent, registers }: Entry,
  condition: Expression | undefined,
): boolean {
  if (condition === undefined || reads.length === 0) return false;
  const application = chainOf(parent).findLast((outer) => outer.registers !== registers);
  const variables = application?.reads.length ? /^(?:register|vars|input)/ : /^(?:register|vars)/;
  return condition.parsed.reads.some(({ path: [name] }) => variables.test(name));
}

function conditionsOf(leaf: Entry): Condition[] {
  if (leaf.reads.length === 0) return [];
  return chainOf(leaf).flatMap((entry) => {
    const { registers, task: { when, where, loop } } = entry;
    const texts = [when, where, loop?.when].flatMap((e) =>
      e && readsResults(entry, e) ? e.text : []
    );
    const items = loop?.items.node.text ?? "";
    return [...texts, .../\bregisters?\b/.test(items) ? [items] : []]
      .map((text) => ({ text, registers }));
  });
}

function implies(met: readonly Condition[], wanted: readonly Condition[]): boolean {
  return wanted.every(({ text, registers }) =>
    met.some((each) => each.text === text && each.registers === registers)
  );
}

function selectsItems(leaf: Entry): boolean {
  return readsResults(leaf, leaf.task.loop?.when);
}

export class ConditionalTasks {
  readonly #conditions: ReadonlyMap<Entry, readonly Condition[]>;
  readonly #subjectsOf: (leaf: Entry) => ItemSubjects;
  /** The subjects that earlier runs have left unfinished, by hash. */
  readonly #inherited = new Map<string, Subject>();
  /** The subjects of the loop items that have succeeded in this run. */
  readonly #finished = new Set<Subject>();

  constructor(leaves: Iterable<Entry>, subjectsOf: (leaf: Entry) => ItemSubjects) {
    const all = [...leaves].filter(({ reads }) => reads.length > 0).map((leaf) =>
      [leaf, conditionsOf(leaf)] as const
    );
    this.#conditions = new Map(all.filter(([, conditions]) => conditions.length > 0));
    this.#subjectsOf = subjectsOf;
  }

  /** If an unfinished task was edited, any task with an unknown text may be its correction. */
  inherit({ conditional = [], subjects = [] }: JournalEntry, texts: ReadonlySet<string>): void {
    if (conditional.length === 0) return;
    const hashes = new Set(conditional.flatMap(({ hash, generic }) => [hash, generic ?? hash]));
    const known = new Set([...conditional, ...subjects].map(({ written }) => written));
    const isEdited = conditional.some(({ written }) => !texts.has(written));
    for (const subject of this.#conditions.keys().flatMap((e) => this.#subjectsOf(e).values())) {
      const { hash, generic = hash, written } = subject;
      const isSame = hashes.has(hash) || hashes.has(generic);
      if (isSame || isEdited && !known.has(written)) this.#inherited.set(hash, subject);
    }
  }

  recordSuccess({ entry, turn }: Execution): void {
    if (!this.#conditions.has(entry)) return;
    const subject = this.#subjectsOf(entry).get(turn?.label ?? "");
    if (subject === undefined || turn?.label === undefined) return;
    this.#finished.add(subject);
    this.#inherited.delete(subject.hash);
  }

  /** Ends a task. Returns whether it has skipped unfinished work that no later task can do. */
  end(leaf: Entry, hasRun: boolean): boolean {
    if (this.#inherited.size === 0 || !this.#conditions.has(leaf)) return false;
    const subjects = this.#subjectsOf(leaf);
    if (hasRun && (!selectsItems(leaf) || subjects.has(""))) {
      for (const { hash } of subjects.values()) this.#inherited.delete(hash);
    }
    const leaves = [...this.#conditions.keys()];
    const later = new Set(
      leaves.slice(leaves.indexOf(leaf) + 1)
        .flatMap((each) => [...this.#subjectsOf(each).values()].map(({ hash }) => hash)),
    );
    return subjects.values().some(({ hash }) => this.#inherited.has(hash) && !later.has(hash));
  }

  /** Returns the subjects of the due tasks whose conditions the `begun` tasks show to be true. */
  listUnfinished(begun: Iterable<Execution>, isDue: (leaf: Entry) => boolean): Subject[] {
    if (this.#conditions.size === 0) return [];
    const unfinished = new Map(this.#inherited);
    for (const [entry, executions] of Map.groupBy(begun, ({ entry }) => entry)) {
      const met = isReadOnly(entry) ? [] : this.#conditions.get(entry) ?? conditionsOf(entry);
      const labels = new Set(["", ...executions.map(({ turn }) => turn?.label)]);
      for (const [leaf, wanted] of met.length > 0 ? this.#conditions : []) {
        if (!implies(met, wanted) || !isDue(leaf)) continue;
        for (const [label, subject] of this.#subjectsOf(leaf)) {
          const isSelected = !selectsItems(leaf) || labels.has(label);
          if (isSelected && !this.#finished.has(subject)) unfinished.set(subject.hash, subject);
        }
      }
    }
    return [...unfinished.values()];
  }
}
