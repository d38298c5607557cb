// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the parts of a role that cannot work, or work differently, on the managed host. @module */

import type { Node } from "../document/node.ts";
import type { Findings, SourcePosition } from "../finding.ts";
import { CONTROL_NODE, describeDelegation, findActionRefusal } from "../modules/ansible_actions.ts";

const DIFFERS = "ansible_role_differs";

const TEXT_WARNINGS: readonly (readonly [RegExp, string])[] = [
  [
    /\{[{%][^{}\n]{0,200}(?<![\w.])(?:groups[.[]|(?:ansible_)?play_hosts|ansible_play_batch|hostvars\[(?! *inventory_hostname))/,
    'The inventory of a role has only its own host: pass the data of other hosts in "vars"',
  ],
  [
    /lookup\( *["'](?:ansible\.builtin\.)?password["'](?!, *["']\/dev\/null)/,
    'This lookup stores a password on each host, and with a relative path generates a new one in each run: pass a secret in "vars"',
  ],
  [/\$ANSIBLE_VAULT;/, 'A role cannot decrypt Ansible Vault: pass the secret in "vars"'],
];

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
  const node = task.get("delegate_to") ?? task.get("local_action");
  if (node === undefined || /^\{\{ *inventory_hostname *\}\}$/.test(node.written)) return;
  const { written: target, keyPlace } = node;
  if (task.get("local_action") || CONTROL_NODE.includes(target)) {
    findings.warn(
      keyPlace,
      DIFFERS,
      "This task runs on the managed host, which is also Ansible's control node",
    );
    return;
  }
  const isAnotherHost = !hasJinja(target) || /^\{\{ *groups\b/.test(target);
  reportUnsupported(findings, keyPlace, describeDelegation(target), isCertain && isAnotherHost);
}

/** Checks a task or block. `isCertain` says that no condition can skip it. */
export function checkRoleTask(task: Node, isCertain: boolean, findings: Findings): void {
  checkDelegation(task, isCertain, findings);
  for (const [key, node] of task.entries) {
    const refusal = findActionRefusal(key, paramsOf(node, task));
    if (refusal) reportUnsupported(findings, node.keyPlace, refusal, isCertain);
    if (key === "run_once" && !/^(?:false|no)$/i.test(node.written)) {
      findings.warn(
        node.keyPlace,
        DIFFERS,
        'Each host runs the role by itself, so "run_once" runs this task on every host',
      );
    }
  }
}

/** Checks a file with tasks, variables or a template. */
export function checkRoleText(file: string, text: string, findings: Findings): void {
  const isYaml = /\.ya?ml$/.test(file);
  for (const [index, line] of text.split("\n").entries()) {
    if (isYaml && line.trimStart().startsWith("#")) continue;
    for (const [pattern, message] of TEXT_WARNINGS) {
      const column = line.search(pattern) + 1;
      if (column > 0) findings.warn({ file, line: index + 1, column }, DIFFERS, message);
    }
  }
}
