// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the parts of a role that cannot work on the managed host. @module */

import type { Node } from "../document/node.ts";
import type { Findings, SourcePosition } from "../finding.ts";
import { CONTROL_NODE, describeDelegation, findActionRefusal } from "../modules/ansible_actions.ts";

export function hasJinja(text: string): boolean {
  return /\{[{%#]/.test(text);
}

/** A task that may never run gets a warning, and fails if the role reaches it. */
export function reportUnsupported(
  findings: Findings,
  place: SourcePosition,
  message: string,
  isCertain: boolean,
): void {
  if (isCertain) findings.error(place, "ansible_role_unsupported", message);
  else {findings.warn(
      place,
      "ansible_role_unsupported",
      `${message}. The role fails if it reaches this task`,
    );}
}

/** Returns the names of an action's parameters, which are a map or have the form `key=value`. */
function paramsOf(action: Node, task: Node): string[] {
  return [
    ...action.entries.keys(),
    ...task.get("args")?.entries.keys() ?? [],
    ...action.written.match(/\w+(?==)/g) ?? [],
  ];
}

function checkDelegation(task: Node, isCertain: boolean, findings: Findings): void {
  const node = task.get("delegate_to");
  if (node === undefined || /^\{\{ *inventory_hostname *\}\}$/.test(node.written)) return;
  const { written: target, keyPlace } = node;
  if (CONTROL_NODE.includes(target)) return;
  const isAnotherHost = !hasJinja(target) || /^\{\{ *groups\b/.test(target);
  reportUnsupported(findings, keyPlace, describeDelegation(target), isCertain && isAnotherHost);
}

/** Checks a task or block. `isCertain` says that no condition can skip it. */
export function checkRoleTask(task: Node, isCertain: boolean, findings: Findings): void {
  checkDelegation(task, isCertain, findings);
  for (const [key, node] of task.entries) {
    const refusal = findActionRefusal(key, paramsOf(node, task));
    if (refusal) reportUnsupported(findings, node.keyPlace, refusal, isCertain);
  }
}
