// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the tasks of a plan that the journal tracks, describes them for storage, and finds them
 * again in a later run, whose sources and input may differ.
 *
 * @module
 */

import { Findings } from "../finding.ts";
import { memoize } from "../memoize.ts";
import { showValue } from "../value.ts";
import {
  firstMatches,
  identify,
  identifyValues,
  type Identity,
  recognize,
  recognizeAll,
} from "./fingerprint.ts";
import {
  type JournalEntry,
  marksHost,
  type Subject,
  WHOLE_RUN,
  type WorkKind,
} from "./journal_entry.ts";
import { chainBelow, chainOf, type Entry, isShared, runsOnce } from "./outline.ts";
import type { RunSpec } from "./plan.ts";
import { KEEPER } from "./results.ts";
import { Subjects } from "./subjects.ts";
import { appliesRole, isAction, isReadOnly } from "./task_effects.ts";
import { View } from "./view.ts";

/** A few subjects of the sources are enough to tell one object from another. */
const MAX_TRIGGER_TASKS = 8;
const MAX_TRIGGER_ITEMS = 4;

/** A task or block with `onchanges`, `always` or `serial`, a role, or the batch of a host. */
export interface TrackedTask {
  readonly kind: WorkKind;
  /** Absent for a batch, which contains all tasks. */
  readonly entry: Entry | undefined;
  /** The tasks that open a journal entry. */
  readonly sources: readonly Entry[];
  /** The tasks that must succeed to close it. */
  readonly leaves: readonly Entry[];
  /** The registers whose changes decide which of these tasks run. */
  readonly reads: Entry[];
  /** The tasks that these trigger, also indirectly, and that read registers. */
  readonly followers: TrackedTask[];
}

/** Returns the key of the journal entry that covers a task on a host. */
export function ownerOf({ kind }: TrackedTask, leaf: Entry, sid: string): string {
  return leaf.isOnKeeper ? KEEPER : kind === "onchanges" && runsOnce(leaf) ? WHOLE_RUN : sid;
}

function trackedTasksOf(entry: Entry): TrackedTask[] {
  const { task: { onchanges, serial, action }, registers, leaves: all } = entry;
  const track = (kind: WorkKind, sources: readonly Entry[], leaves: readonly Entry[]) => {
    const read = new Set((marksHost({ kind }) ? [entry] : leaves).flatMap(({ reads }) => reads))
      .difference(new Set(leaves));
    const reads = [...new Set([...read].flatMap(chainOf))].filter((each) =>
      registers.get(each.task.register ?? "") === each
    );
    return { kind, entry, sources, leaves, reads, followers: [] };
  };
  // A later run has no failure that an `onfail` task could respond to.
  const usual = all.filter(({ onfail }) => onfail.length === 0);
  const tracked: TrackedTask[] = [];
  if (onchanges.length > 0) {
    const sources = onchanges.flatMap((name) => registers.get(name)?.leaves ?? []);
    tracked.push(track("onchanges", sources, usual));
  }
  if (serial !== undefined) tracked.push(track("serial", usual, usual));
  if (appliesRole(entry)) tracked.push(track("role", usual, usual));
  if (action.kind === "block" && action.always !== undefined) {
    const body = all.filter((leaf) => chainOf(leaf).every((each) => each.cleanup?.block !== entry));
    const always = all.slice(body.length).filter((leaf) =>
      chainBelow(entry, leaf).every(({ task }) => task.onfail.length === 0)
    );
    tracked.push(track("always", body, always));
  }
  return tracked;
}

/** A run without batches opens no such entry, but finishes that of an earlier run. */
function trackBatch(all: readonly Entry[], hasBatches: boolean): TrackedTask {
  const leaves = all.filter((leaf) => leaf.onfail.length === 0 && !isShared(leaf));
  const sources = hasBatches ? leaves : [];
  return { kind: "batch", entry: undefined, sources, leaves, reads: [], followers: [] };
}

/** Whether a run of these tasks can open a journal entry. */
export function hasTrackedTasks(leaves: readonly Entry[]): boolean {
  return leaves.flatMap(chainOf).some((entry) => trackedTasksOf(entry).length > 0);
}

function applicationOf(entry: Entry | undefined): Entry | undefined {
  return chainOf(entry).find(({ task }) => task.action.kind === "apply");
}

function destinyOf(application: Entry | undefined): string {
  return application?.task.action.kind === "apply" ? application.task.action.name : "";
}

/** An edit rarely changes the names, the parameters and the triggers of a task at once. */
function fieldsOf({ entry, leaves }: TrackedTask): string[] {
  const action = ["module", "params", "apply"];
  const groups = [["name"], ["onchanges"], ["name", "onchanges"], action, [
    ...action,
    "loop",
    "vars",
    "when",
    "where",
  ]];
  return [...new Set(leaves.flatMap((leaf) => chainBelow(entry?.parent, leaf)))].flatMap((each) =>
    groups.flatMap((keys) => {
      const values = keys.map((key) => each.task.node.get(key)?.value ?? null);
      return values.some(Boolean) ? showValue(values) : [];
    })
  );
}

/** In a rolling update, files and packages follow the input: only actions can be left halfway. */
function actionsOf(tracked: TrackedTask): readonly Entry[] {
  return marksHost(tracked) ? tracked.leaves.filter(isAction) : tracked.leaves;
}

/** Links each task to those that it triggers, and adds the registers that these read to its own. */
function linkFollowers(all: readonly TrackedTask[]): void {
  const readers = all.filter(({ kind, reads }) => kind === "onchanges" && reads.length > 0);
  const handlers = all.filter(({ kind }) => kind === "onchanges");
  for (const reader of readers) {
    const sources = new Set(reader.sources);
    for (const each of handlers.slice(0, handlers.indexOf(reader)).reverse()) {
      if (
        each.entry?.registers !== reader.entry?.registers ||
        !each.leaves.some((e) => sources.has(e))
      ) continue;
      for (const source of each.sources) sources.add(source);
      each.followers.push(reader);
      each.reads.push(
        ...reader.reads.filter((read) =>
          !each.reads.includes(read) && chainOf(read).every((outer) => outer !== each.entry)
        ),
      );
    }
  }
}

function labelOf({ entry }: TrackedTask): Pick<JournalEntry, "within" | "name" | "onchanges"> {
  if (entry === undefined) return { within: "", name: "Batch", onchanges: "" };
  const { parent, task: { name, onchanges } } = entry;
  const application = applicationOf(parent);
  const within = application ? `${destinyOf(application)}: ${application.task.name}` : "";
  return { within, name, onchanges: onchanges.toSorted().join() };
}

export class TrackedTasks {
  readonly all: readonly TrackedTask[];
  readonly subjects: Subjects;
  readonly #view: View;
  readonly #scenario: string;
  readonly #identities = new Map<TrackedTask, Identity | undefined>();
  readonly #inputsOn = memoize(Infinity, (owner) => this.#identifyInputs(owner));

  constructor(view: View, { batches, journal }: RunSpec) {
    this.subjects = new Subjects(view);
    const { what, leaves } = view.plan;
    [this.#view, this.#scenario] = [view, "scenario" in what ? what.scenario.name : what.name];
    const written = [...new Set(leaves.flatMap(chainOf))].flatMap(trackedTasksOf);
    const inheritsBatch = journal?.values().some((own) => own.some(({ kind }) => kind === "batch"));
    this.all = batches || inheritsBatch
      ? [trackBatch(leaves, batches !== undefined), ...written]
      : written;
    linkFollowers(written);
    for (const inUnit of Map.groupBy(written, ({ entry }) => entry?.registers).values()) {
      for (const siblings of Map.groupBy(inUnit, ({ kind }) => kind).values()) {
        const identities = identify(siblings.map(fieldsOf), (count) => count === 1);
        siblings.forEach((each, index) => this.#identities.set(each, identities[index]));
      }
    }
  }

  /** Returns the fields of a journal entry that say what it acts on. */
  describe(tracked: TrackedTask, owner: string): JournalEntry {
    const [task, input] = [this.#identities.get(tracked), this.#inputOf(tracked, owner)];
    const targets = [...new Set(this.#targetsOf(tracked, owner).map((each) => each.fingerprint))];
    const sources = marksHost(tracked) ? [] : tracked.sources.slice(0, MAX_TRIGGER_TASKS);
    const triggers = this.subjects.list(sources, owner, MAX_TRIGGER_ITEMS).map(({ hash }) => hash);
    return {
      kind: tracked.kind,
      scenario: this.#scenario,
      ...labelOf(tracked),
      ...task && { task: task.fingerprint },
      ...input && { input: input.fingerprint },
      ...tracked.entry && { size: actionsOf(tracked).length },
      subjects: this.subjectsOf(tracked, owner),
      ...triggers.length > 0 && { triggers },
      ...targets.length > 0 && { targets },
    };
  }

  /** Returns the subjects of the tasks that may change a host. */
  subjectsOf(tracked: TrackedTask, owner: string): Subject[] {
    const isOwn = (leaf: Entry) =>
      owner === WHOLE_RUN ||
      leaf.isOnKeeper === (owner === KEEPER) && this.#view.mayBeFor(leaf, owner);
    const own = actionsOf(tracked).filter(isOwn);
    const changing = own.filter((leaf) => !isReadOnly(leaf));
    // A handler may have `changed_when: false` only to keep the output quiet.
    return this.subjects.list(
      changing.length > 0 || tracked.kind === "batch" ? changing : own,
      owner,
    );
  }

  /**
   * Whether any action of the run has a subject of an entry, whatever its conditions. Only its host
   * can tell whether a role's other variables are a correction, so without that host they count.
   */
  hasSubjectOf({ subjects = [] }: JournalEntry, owner: string): boolean {
    const isLeftOut = !this.#view.plan.sids.includes(owner);
    const stored = new Set(subjects.map(({ hash, base = hash }) => isLeftOut ? base : hash));
    return this.subjects.list(this.#view.plan.leaves.filter(isAction), owner)
      .some(({ hash, base = hash }) => stored.has(hash) || stored.has(base));
  }

  /** Whether an entry is from another scenario, as opposed to this one under a former name. */
  isOfOtherScenario({ scenario }: JournalEntry): boolean {
    const { what } = this.#view.plan;
    return scenario !== this.#scenario && "service" in what && what.service.scenarios.has(scenario);
  }

  /** Returns the tasks whose source text a stored entry stands for. */
  find(stored: JournalEntry, owner: string): TrackedTask[] {
    const { kind = "onchanges", within, task, input } = stored;
    const ofKind = this.all.filter((each) =>
      each.kind === kind && destinyOf(applicationOf(each.entry?.parent)) === within.split(":")[0]
    );
    if (kind === "batch") return this.isOfOtherScenario(stored) ? [] : ofKind;
    const candidates = input ? recognize(input, ofKind, (e) => this.#inputOf(e, owner)) : ofKind;
    const hasSame = (...keys: ("within" | "name" | "onchanges")[]) => (each: TrackedTask) =>
      keys.every((key) => labelOf(each)[key] === stored[key]);
    const isEqual = (each: TrackedTask) =>
      this.#identities.get(each)?.whole === task?.split(" ")[0];
    const hasLabel = hasSame("within", "name", "onchanges");
    if (this.isOfOtherScenario(stored)) {
      return firstMatches(candidates, [
        isEqual,
        (each) => hasLabel(each) && each.entry?.task.node.get("name") !== undefined,
      ]);
    }
    return task?.includes(" ")
      ? recognize(task, candidates, (each) => this.#identities.get(each))
      : firstMatches(candidates, [isEqual, hasLabel, hasSame("name"), hasSame("onchanges")]);
  }

  /** Returns an entry for the tasks, items and destiny inputs that were removed from found tasks. */
  findRemoved(
    stored: JournalEntry,
    found: readonly TrackedTask[],
    owner: string,
  ): JournalEntry | undefined {
    const present = found.flatMap((each) => this.#targetsOf(each, owner));
    // The unfinished items of a loop are looked for when it runs.
    const { missing } = recognizeAll(stored.items ? [] : stored.targets ?? [], present);
    const isSmaller = found.flatMap(actionsOf).length < (stored.size ?? 0);
    return isSmaller || missing.length > 0
      ? { ...stored, targets: missing, isRemoved: true }
      : undefined;
  }

  /** Returns the loop items and the inputs of destinies in a task, unless results decide them. */
  #targetsOf(tracked: TrackedTask, owner: string): Identity[] {
    if (tracked.kind === "batch") return [];
    const [view, sid] = [new View(this.#view.plan), owner === WHOLE_RUN ? KEEPER : owner];
    return actionsOf(tracked).flatMap((leaf) => {
      const items = leaf.task.loop && new Findings().attempt(() => view.identifyItems(leaf, sid));
      const input = applicationOf(tracked.entry)
        ? undefined
        : this.#inputOf({ entry: leaf }, owner);
      return [...items ?? [], ...input ? [input] : []];
    });
  }

  #inputOf({ entry }: Pick<TrackedTask, "entry">, owner: string): Identity | undefined {
    const application = applicationOf(entry);
    return application && this.#inputsOn(owner).get(application);
  }

  /** Uses a view without results, so that an input has one identity throughout a run. */
  #identifyInputs(owner: string): Map<Entry, Identity | undefined> {
    const { plan } = this.#view;
    const [view, sid] = [new View(plan), owner === WHOLE_RUN ? KEEPER : owner];
    const applications = new Set(
      this.all.flatMap(({ leaves }) => leaves.flatMap((e) => applicationOf(e) ?? [])),
    );
    return new Map([...Map.groupBy(applications, destinyOf).values()].flatMap((siblings) => {
      const identities = identifyValues(
        siblings.map((each) => {
          const [{ value, redacted }, name] = [view.knownInputOf(each, sid), {
            "": each.task.name,
          }];
          return { value: { ...value, ...name }, redacted: { ...redacted, ...name } };
        }),
        plan.secrets,
      );
      return siblings.map((each, index) => [each, identities[index]] as const);
    }));
  }
}
