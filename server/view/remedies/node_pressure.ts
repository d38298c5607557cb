// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedy for a Node that lacks a resource or a pod network. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import { type DeclaredRemedy, FREE_DISK } from "../../../resources/reasons/advice.ts";
import { fillIn } from "../../../resources/reasons/declared_remedies.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import { NO_LOSS, type Remedy } from "../../../resources/reasons/remedy.ts";
import type { Row } from "../fleet/row.ts";
import { namesOf, type Situation } from "./situation.ts";

/** Names the CNI only if no Node also lacks a resource, which may be why its CNI fails. */
export function relieveNode({ reader, machines }: Situation, declared: DeclaredRemedy): Remedy[] {
  const conditions = machines
    .flatMap(({ id }) => peekResource(reader, MachineProblems, id)?.spec.problems ?? [])
    .flatMap(({ code, item }) => code === LastingReason.NodePressure.code ? item : []);
  if (conditions.length > 0 && conditions.every((item) => item === "NetworkUnavailable")) {
    return [restartCni(machines)];
  }
  return [stepAt(machines, conditions.includes("DiskPressure") ? FREE_DISK : declared)];
}

/** A CNI that fails on several nodes has a fault that a restart does not end. */
export function restartCni(machines: readonly Row[]): Remedy {
  const names = namesOf(...machines);
  return stepAt(machines, {
    description: machines.length > 1
      ? `Fix the error in the log of the CNI's pods, or undo the last change of the CNI. It fails on ${names}. If the log has no error, delete those pods to restart them.`
      : `Delete the CNI pod on ${names} to restart it. If it fails again, read its log.`,
    command: "kubectl get pods -A --field-selector spec.nodeName=<name>",
    loss: NO_LOSS,
  });
}

function stepAt(machines: readonly Row[], step: DeclaredRemedy): Remedy {
  const [first] = machines;
  return fillIn(step, { name: first && namesOf(first) }, machines.map(({ id }) => id));
}
