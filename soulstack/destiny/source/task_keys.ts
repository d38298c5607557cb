// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Which keys of a task go together.
 *
 * @module
 */

import { isMap } from "../../../lang/template/values.ts";
import type { Node } from "../document/node.ts";
import { checkShape } from "../document/shape.ts";
import type { Findings } from "../finding.ts";
import { TASK } from "./shapes.ts";

/** The keys of which a task has exactly one. */
export const TASK_KINDS = ["module", "include", "block", "apply", "assert"] as const;

/** One of them. */
export type TaskKind = (typeof TASK_KINDS)[number];

const OF_MODULES = "params loop register id changed_when failed_when retry timeout no_log output"
  .split(" ");
const OF_SCENARIOS = "apply assert on where serial run_once".split(" ");

/** What the blocks around a task have said. */
export interface Around {
  readonly isSerial: boolean;
  readonly runsOnce: boolean;
  readonly isOnKeeper: boolean;
  readonly choosesHosts: boolean;
}

/** Checks the keys of a task and tells its kind. */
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
        `A task has "${kind}" or "${key}": make two tasks of it`,
      );
    } else if (!isInScenario && OF_SCENARIOS.includes(key)) {
      refuse(
        "unknown_key",
        `A destiny sees one host and has no "${key}": move it into the scenario`,
      );
    } else if (key === "id" && kind !== "module") {
      refuse("id_unsupported_target", 'Only a task with "module" has an "id"');
    } else if (key === "id" && node.entries.has("register")) {
      refuse("id_register_conflict", 'A register is an address already: remove "id"');
    } else if (
      kind === "include" && !["include", "name", "when"].includes(key) &&
      Object.hasOwn(TASK.keys ?? {}, key)
    ) {
      refuse(
        "include_modifier_unsupported",
        `An include takes only "name" and "when": put "${key}" on its tasks or on a block around it`,
      );
    } else if (
      kind !== "module" && OF_MODULES.includes(key) && !(kind === "apply" && key === "register")
    ) {
      refuse(
        `${key}_on_${kind}_invalid`,
        `"${key}" cannot stand beside "${kind}": put it on a task with "module"`,
      );
    }
  }
  return kind;
}

/** Checks who does a task against the blocks around it, and gives what its own children inherit. */
export function readAround(node: Node, outer: Around, findings: Findings): Around {
  const [serial, on, where] = ["serial", "on", "where"].map((key) => node.get(key));
  const once = node.get("run_once")?.value === true ? node.get("run_once") : undefined;
  const chooser = serial ?? once ?? where ?? (on?.value === "keeper" ? undefined : on);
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
      'One host needs no waves: remove "serial" or "run_once"',
    );
  }
  if (outer.isSerial) {
    refuse(
      serial,
      "serial_nested",
      'The block around it goes in waves already: remove one "serial"',
    );
  }
  if (around.isOnKeeper && around.choosesHosts) {
    refuse(
      chooser ?? on,
      "keeper_target_conflict",
      'A task on the Keeper has no hosts to choose: keep it apart from "where", "serial", "run_once" and covens',
    );
  }
  return around;
}
