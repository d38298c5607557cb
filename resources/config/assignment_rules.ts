// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates host name patterns, address pools and the release of an assignment. @module */

import type { Metadata, Refuse } from "../../lib/cosi/resource.ts";
import { parseAddressPool } from "../../lib/lang/address_pool.ts";
import { VARIABLE_NAME } from "../../lib/lang/yaml/variables.ts";
import { ClusterMachine } from "../cluster/cluster_machine.ts";
import { ANNOTATION_HOSTNAME_PATTERN } from "../labels.ts";
import { annotationField, defineRules, onRemoval, onWrite } from "../rules.ts";
import {
  currentAssignment,
  expandPattern,
  HOSTNAME,
  isHostname,
  MachineAssignment,
  variableOf,
} from "./machine_assignment.ts";

/** What is wrong with an annotation that is a pattern or a pool; `undefined` for any other. */
export function variableSourceProblem(key: string, text: string): string | undefined {
  const name = variableOf(key);
  if (name === undefined) return undefined;
  if (key === ANNOTATION_HOSTNAME_PATTERN) {
    // Kubernetes names a node after the first label.
    return /^[^.]*\{n+\}/i.test(text) && isHostname(expandPattern(text, "c", 9999))
      ? undefined
      : 'must be a host name with one {n} before its first dot, such as "{cluster}-worker-{n}"';
  }
  if (!VARIABLE_NAME.test(name) || name === HOSTNAME) {
    return `must end in a variable name of letters, digits, "-" and "_", other than ${HOSTNAME}`;
  }
  const pool = parseAddressPool(text);
  return typeof pool === "string" ? `is not an address pool: ${pool}` : undefined;
}

/** A rule that checks the patterns and pools of a cluster or a machine set. */
export function checkVariableSources(
  { metadata }: { readonly metadata: Metadata },
  refuse: Refuse,
): void {
  for (const [key, text] of Object.entries(metadata.annotations)) {
    const problem = variableSourceProblem(key, text);
    if (problem !== undefined) refuse(annotationField(key), problem, text.slice(0, 200));
  }
}

/** Rules of a MachineAssignment. */
export const machineAssignmentRules = defineRules({
  type: MachineAssignment,
  form: [onWrite((_, refuse) => refuse("spec", "is set by the server; users can only delete it"))],
  meaning: [onRemoval(({ metadata: { id } }, refuse, context) => {
    const member = context.find(ClusterMachine, id);
    if (member && currentAssignment(member.metadata, context.find(MachineAssignment, id))) {
      refuse("metadata.id", "is a machine in a cluster; remove the machine from it first");
    }
  })],
});
