// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedy for a Node that lacks a resource or a pod network. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import type { DeclaredRemedy } from "../../../resources/reasons/advice.ts";
import { fillIn } from "../../../resources/reasons/declared_remedies.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import type { Remedy } from "../../../resources/reasons/remedy.ts";
import { namesOf, type Situation } from "./situation.ts";

/** Names the CNI only if no Node also lacks a resource, which may be why its CNI fails. */
export function relieveNode({ reader, machines }: Situation, declared: DeclaredRemedy): Remedy[] {
  const conditions = machines
    .flatMap(({ id }) => peekResource(reader, MachineProblems, id)?.spec.problems ?? [])
    .filter(({ code }) => code === LastingReason.NodePressure.code);
  const [first] = machines;
  const isCniAlone = conditions.length > 0 &&
    conditions.every(({ item }) => item === "NetworkUnavailable");
  const ofCni = {
    description: `Delete the CNI pod on ${
      namesOf(...machines)
    } to restart it. If it fails again, read its log.`,
    command: "kubectl get pods -A --field-selector spec.nodeName=<name>",
  };
  return [
    fillIn(
      isCniAlone ? ofCni : declared,
      { name: first && namesOf(first) },
      machines.map(({ id }) => id),
    ),
  ];
}
