// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the execution order of a run from the source files alone. Flattens blocks and destinies
 * into one task list, then splits the list into groups (rolled out to hosts in batches by `serial`)
 * and steps (results are evaluated between steps).
 *
 * @module
 */

import { sourceError } from "../finding.ts";
import type { ModuleAction, Task } from "../source/task.ts";
import { MAX_TASKS } from "../source/tasks.ts";

/** One occurrence of a task in a run. A destiny's tasks get new entries each time it is applied. */
export interface Entry {
  readonly task: Task;
  /** The enclosing block or `apply`. */
  readonly parent: Entry | undefined;
  /** The registers of the task's scenario, or of this application of the task's destiny. */
  readonly registers: ReadonlyMap<string, Entry>;
  /** The tasks whose results this task, or an enclosing task, reads or waits for. */
  readonly reads: readonly Entry[];
  readonly onchanges: readonly Entry[];
  readonly onfail: readonly Entry[];
  readonly isOnKeeper: boolean;
  /** The innermost task with `delegate_to`: this one, or an enclosing one. */
  readonly delegator: Entry | undefined;
  /** For a task under `always`: the tasks of its block, and the block itself. */
  readonly cleanup: { readonly body: readonly Entry[]; readonly block: Entry } | undefined;
  /** The module calls and assertions of this entry: the entry itself, or its descendants. */
  readonly leaves: readonly Entry[];
}

/** Steps that one batch of hosts completes before the next batch starts. */
export interface Group {
  /** The task that declares `serial`. */
  readonly pacer: Entry | undefined;
  readonly steps: readonly (readonly Entry[])[];
}

/** The execution order of a whole run. */
export interface Outline {
  readonly leaves: readonly Entry[];
  readonly groups: readonly Group[];
  readonly registers: ReadonlyMap<string, Entry>;
}

/** Returns an entry and its ancestors, the outermost first. */
export function chainOf(entry: Entry | undefined): Entry[] {
  const chain: Entry[] = [];
  for (let each = entry; each !== undefined; each = each.parent) chain.push(each);
  return chain.reverse();
}

/** Returns a task and its ancestors inside a block. */
export function chainBelow(block: Entry | undefined, leaf: Entry): Entry[] {
  return chainOf(leaf).slice(chainOf(block).length);
}

/** Whether a task, or an enclosing task, has `run_once`. */
export function runsOnce(entry: Entry): boolean {
  return chainOf(entry).some(({ task }) => task.runsOnce);
}

/** Whether a task acts for all hosts, so that it keeps its place when one host goes ahead. */
export function isShared(entry: Entry): boolean {
  return entry.isOnKeeper || runsOnce(entry);
}

/** Whether the agent cannot decide if the task failed, so that the task must end its request. */
export function needsServerEvaluation(action: ModuleAction): boolean {
  const { failedWhen, until, output, failsOnExitCode } = action;
  return typeof failedWhen === "object" || until !== undefined || output.size > 0 ||
    failsOnExitCode;
}

/** Whether a task may change the run's list of hosts. */
export function mayChangeHosts({ task: { action, node } }: Entry): boolean {
  return action.kind === "module" && action.module === "core.soul.registered" &&
    Boolean(node.get("params")?.get("refresh_soulprint")?.value);
}

/** Whether a task may create secrets that later tasks read. */
export function mayMakeSecrets({ task: { action } }: Entry): boolean {
  return action.kind === "module" && action.module === "core.vault.kv-present";
}

/** @throws SourceError if the sources of a destiny are missing. */
export function outlineOf(tasks: readonly Task[]): Outline {
  const leaves: Entry[] = [];
  const place = (
    task: Task,
    parent: Entry | undefined,
    registers: Map<string, Entry>,
    cleanup = parent?.cleanup,
  ) => {
    const { action, node } = task;
    const named = (
      key: "reads" | "onchanges" | "onfail",
    ) => [
      ...new Set([
        ...parent?.[key] ?? [],
        ...task[key].flatMap((name) => registers.get(name)?.leaves ?? []),
      ]),
    ];
    const entry = {
      task,
      parent,
      registers,
      reads: named("reads"),
      onchanges: named("onchanges"),
      onfail: named("onfail"),
      isOnKeeper: task.on === "keeper" || parent?.isOnKeeper === true,
      delegator: parent?.delegator,
      cleanup,
      leaves: [] as Entry[],
    };
    if (task.delegateTo) entry.delegator = entry;
    if (entry.isOnKeeper) checkKeeperTask(entry);
    const first = leaves.length;
    if (first > MAX_TASKS) {
      throw sourceError(node.place, "limit_exceeded", `A run may have at most ${MAX_TASKS} tasks`);
    }
    if (action.kind === "block") {
      action.tasks.forEach((each) => place(each, entry, registers));
      const own = { body: leaves.slice(first), block: entry };
      action.always?.forEach((each) => place(each, entry, registers, own));
    } else if (action.kind !== "apply") leaves.push(entry);
    else if (action.destiny === undefined) {
      throw sourceError(
        node.place,
        "destiny_missing",
        `The sources of destiny "${action.name}" were not found`,
      );
    } else {
      const own = new Map<string, Entry>();
      action.destiny.tasks.forEach((each) => place(each, entry, own));
    }
    entry.leaves = leaves.slice(first);
    if (task.register !== undefined) registers.set(task.register, entry);
  };
  const registers = new Map<string, Entry>();
  tasks.forEach((task) => place(task, undefined, registers));
  return { leaves, registers, groups: groupsOf(leaves) };
}

/** The linter reads a destiny alone, so it cannot see the host selection of an `apply`. */
function checkKeeperTask(entry: Entry): void {
  const chooser = chainOf(entry).find(({ task: { on, where, serial, runsOnce, delegateTo } }) =>
    typeof on === "object" || where || serial || runsOnce || delegateTo
  );
  if (chooser === undefined) return;
  throw sourceError(
    chooser.task.node.place,
    "keeper_target_conflict",
    `Task "${entry.task.name}" runs on the Keeper, so its destiny cannot be applied with "where", "serial", "run_once", "delegate_to" or covens`,
  );
}

/** Whether `require` makes a task wait until all hosts have finished one of these tasks. */
export function requires(entry: Entry, step: ReadonlySet<Entry>): boolean {
  return chainOf(entry).some(({ task: { require }, leaves, registers }) =>
    leaves[0] === entry &&
    (require === "all" ||
      require.some((name) => registers.get(name)?.leaves.some((each) => step.has(each))))
  );
}

function groupsOf(leaves: readonly Entry[]): Group[] {
  const groups: { pacer: Entry | undefined; steps: Set<Entry>[] }[] = [];
  for (const [index, entry] of leaves.entries()) {
    const pacer = chainOf(entry).find(({ task }) => task.serial !== undefined);
    const [group, before] = [groups.at(-1), leaves[index - 1]];
    const step = group?.steps.at(-1);
    if (group === undefined || group.pacer !== pacer) {
      groups.push({ pacer, steps: [new Set([entry])] });
    } else if (step && before && canFollow(entry, before, step)) step.add(entry);
    else group.steps.push(new Set([entry]));
  }
  return groups.map(({ pacer, steps }) => ({ pacer, steps: steps.map((step) => [...step]) }));
}

function canFollow(entry: Entry, before: Entry, step: ReadonlySet<Entry>): boolean {
  const { action } = before.task;
  if (mayChangeHosts(before) || mayMakeSecrets(before) || requires(entry, step)) return false;
  if (entry.delegator || before.delegator || entry.cleanup !== before.cleanup) return false;
  if (entry.isOnKeeper !== before.isOnKeeper || entry.reads.some((each) => step.has(each))) {
    return false;
  }
  if (action.kind === "module" ? needsServerEvaluation(action) : before.reads.length > 0) {
    return false;
  }
  return ![...entry.onchanges, ...entry.onfail].some((source) => {
    const { action } = source.task;
    return step.has(source) && action.kind === "module" && typeof action.changedWhen === "object";
  });
}
