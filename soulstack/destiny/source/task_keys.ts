// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks which YAML keys of a task may be combined, also with the keys of enclosing blocks.
 *
 * @module
 */

import { isMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import { checkShape } from "../document/shape.ts";
import type { Findings } from "../finding.ts";
import { TASK } from "./shapes.ts";

/** The keys that determine the kind of a task. A task has exactly one of them. */
export const TASK_KINDS = ["module", "include", "block", "apply", "assert"] as const;

/** The kind of a task. */
export type TaskKind = (typeof TASK_KINDS)[number];

const OF_MODULES = "params loop register id changed_when failed_when retry timeout no_log output"
  .split(" ");
const OF_SCENARIOS = "apply assert where serial run_once delegate_to".split(" ");

/** The settings inherited from the enclosing blocks. */
export interface InheritedSettings {
  readonly isSerial: boolean;
  readonly runsOnce: boolean;
  readonly isOnKeeper: boolean;
  readonly choosesHosts: boolean;
}

/** Validates the keys of a task and returns its kind. */
export function readKind(
  node: Node,
  isInScenario: boolean,
  findings: Findings,
): TaskKind | undefined {
  checkShape(node, TASK, "A task", findings);
  if (!isMap(node.value)) return undefined;
  const [kind, second] = TASK_KINDS.filter((key) => node.entries.has(key));
  if (kind === undefined) {
    findings.error(
      node.place,
      "task_discriminator_missing",
      `A task needs one of ${TASK_KINDS.join(", ")}`,
    );
    return undefined;
  }
  for (const [key, each] of node.entries) {
    const refuse = (code: string, message: string) => findings.error(each.keyPlace, code, message);
    if (key === second) {
      refuse(
        "task_discriminator_multiple",
        `A task cannot have both "${kind}" and "${key}": split it into two tasks`,
      );
    } else if (
      !isInScenario && (OF_SCENARIOS.includes(key) || key === "on" && each.value !== "keeper")
    ) {
      refuse(
        "unknown_key",
        `A destiny applies to one host and cannot use "${key}": move it into the scenario`,
      );
    } else if (key === "always" && kind !== "block") {
      refuse("unknown_key", '"always" needs a "block": put the task into one');
    } else if (key === "id" && kind !== "module") {
      refuse("id_unsupported_target", 'Only a task with "module" has an "id"');
    } else if (key === "id" && node.entries.has("register")) {
      refuse("id_register_conflict", '"register" already identifies the task: remove "id"');
    } else if (
      kind === "include" && !["include", "name", "when", "tags"].includes(key) &&
      Object.hasOwn(TASK.keys ?? {}, key)
    ) {
      refuse(
        "include_modifier_unsupported",
        `An include takes only "name", "when" and "tags": put "${key}" on its tasks${
          OF_MODULES.includes(key) ? "" : " or on a block around it"
        }`,
      );
    } else if (
      kind !== "module" && OF_MODULES.includes(key) && !(kind === "apply" && key === "register")
    ) {
      refuse(
        `${key}_on_${kind}_invalid`,
        `"${key}" cannot be combined with "${kind}": put it on a task with "module"`,
      );
    }
  }
  return kind;
}

/**
 * Checks a task's host selection against the enclosing blocks, and returns the settings that its
 * children inherit.
 */
export function readInheritedSettings(
  node: Node,
  outer: InheritedSettings,
  findings: Findings,
): InheritedSettings {
  const [serial, on, where] = ["serial", "on", "where"].map((key) => node.get(key));
  const once = node.get("run_once")?.value === true ? node.get("run_once") : undefined;
  const chooser = serial ?? once ?? where ?? node.get("delegate_to") ??
    (on?.value === "keeper" ? undefined : on);
  const around = {
    isSerial: outer.isSerial || serial !== undefined,
    runsOnce: outer.runsOnce || once !== undefined,
    isOnKeeper: outer.isOnKeeper || on?.value === "keeper",
    choosesHosts: outer.choosesHosts || chooser !== undefined,
  };
  const refuse = (at: Node | undefined, code: string, message: string) =>
    at && findings.error(at.keyPlace, code, message);
  if (around.isSerial && around.runsOnce) {
    refuse(
      once ?? serial,
      "serial_run_once_conflict",
      'A task that runs on one host cannot run in batches: remove "serial" or "run_once"',
    );
  }
  if (outer.isSerial) {
    refuse(
      serial,
      "serial_nested",
      'An enclosing block already runs in batches: remove one "serial"',
    );
  }
  if (around.isOnKeeper && around.choosesHosts) {
    refuse(
      chooser ?? on,
      "keeper_target_conflict",
      'A task on the Keeper cannot select hosts: do not combine it with "where", "serial", "run_once", "delegate_to" or covens',
    );
  }
  return around;
}
