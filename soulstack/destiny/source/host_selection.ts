// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns about the tasks of a scenario that reach no host, if each host has one role. @module */

import type { Findings } from "../finding.ts";
import { textsOf } from "../value.ts";
import type { Task } from "./task.ts";

type Covens = readonly string[];

function areDisjoint(a: Covens, b: Covens): boolean {
  return a.length > 0 && b.length > 0 && !a.some((coven) => b.includes(coven));
}

/** Checks the literal covens of each task against those of its blocks and of its requisites. */
export function checkHostSelection(tasks: readonly Task[], findings: Findings): void {
  const ofRegisters = new Map<string, Covens>();
  const check = (task: Task, outer: Covens) => {
    const { on, node, action } = task;
    const own = typeof on === "object" && on.kind === "constant" ? textsOf(on.node.value) : [];
    const covens = [...new Set([...outer, ...own])];
    const warn = (key: string, message: string) =>
      findings.warn((node.get(key) ?? node).keyPlace, "task_reaches_no_host", message);
    if (areDisjoint(outer, own)) {
      warn(
        "on",
        `Inside a block for [${outer.join(", ")}], this task runs only on hosts that have all of [${
          covens.join(", ")
        }]: write "delegate_to: ${own[0]}" to run it on other hosts, or list all these covens`,
      );
    }
    for (const key of ["onchanges", "onfail"] as const) {
      const name = task[key].find((each) => areDisjoint(ofRegisters.get(each) ?? [], covens));
      if (name === undefined) continue;
      warn(
        key,
        `"${key}" sees only the same host, but "${name}" runs on [${
          ofRegisters.get(name)?.join(", ")
        }]: select those hosts, and write "delegate_to: ${covens[0]}"`,
      );
    }
    if (task.register !== undefined) ofRegisters.set(task.register, covens);
    if (action.kind !== "block") return;
    for (const each of [...action.tasks, ...action.always ?? []]) check(each, covens);
  };
  for (const task of tasks) check(task, []);
}
