// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Collects the config patches of each cluster machine in the order in which they apply.
 *
 * The order is by scope: patches of the Machine, of the cluster, of the machine set, and of the
 * ClusterMachine. Patches of one scope are sorted by ID. The machine's assigned host name and
 * addresses are inserted.
 *
 * @module
 */

import { derived, type FactsOf, many, one, parent, siblings } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { compilePatch } from "../../../lib/lang/yaml/variables.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import type { ClusterMachineConfigPatch } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { listedSecrets } from "../../../resources/config/config_secret.ts";
import {
  currentAssignment,
  MachineAssignment,
  variableSourcesOf,
} from "../../../resources/config/machine_assignment.ts";
import {
  ANNOTATION_SECRETS,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { enableReferences } from "../../../talos/config/secret_values.ts";
import { patchesOf } from "../../../resources/config/patch_order.ts";

type Patch = Resource<typeof ConfigPatch>;

/** The patches that may apply to a machine. */
const PATCHES = {
  ofMachine: many(ConfigPatch, LABEL_MACHINE),
  ofCluster: siblings(ConfigPatch, LABEL_CLUSTER),
};

/** The sources of a machine's patches. */
export const PATCH_INPUTS = {
  ...PATCHES,
  assignment: one(MachineAssignment),
  /** The commit of a move may take the patches from the old set, which the ClusterMachine still names. */
  isMoving: derived(
    { node: one(MachineSetNode) },
    ({ node }, { metadata: { labels } }) =>
      node?.metadata.phase === "running" &&
      node.metadata.labels[LABEL_MACHINE_SET] !== labels[LABEL_MACHINE_SET],
  ),
  /** In a cluster without a pattern or a pool, `$(machine:…)` is ordinary text. */
  hasSources: derived(
    { cluster: parent(Cluster, LABEL_CLUSTER), sets: siblings(MachineSet, LABEL_CLUSTER) },
    ({ cluster, sets }) =>
      variableSourcesOf(cluster?.metadata, ...sets.map(({ metadata }) => metadata)).size > 0,
  ),
};

/** Puts the patches of a machine in order. */
export function planClusterMachineConfigPatches(
  machine: Resource<typeof ClusterMachine>,
  facts: FactsOf<typeof PATCH_INPUTS>,
  textOf: (patch: Patch) => string,
): Plan<typeof ClusterMachineConfigPatch> {
  if (facts.isMoving) return wait(ClusterReason.WaitingForDependency("the machine's new set"));
  const { variables = {} } = currentAssignment(machine.metadata, facts.assignment) ?? {};
  const hasVariables = facts.hasSources || Object.keys(variables).length > 0;
  const missing = new Set<string>();
  const withVariables = (text: string): string => {
    const result = hasVariables ? compilePatch(text)?.(variables) : undefined;
    for (const name of result?.missing ?? []) missing.add(name);
    return result?.text ?? text;
  };
  const used = patchesOf(machine, facts).map((patch) => {
    const { id, labels } = patch.metadata;
    const [source, secrets] = [textOf(patch), listedSecrets(patch.metadata)];
    const isOwn = LABEL_MACHINE in labels || LABEL_CLUSTER_MACHINE in labels;
    const text = enableReferences(withVariables(source), secrets);
    return { id, secrets, text, template: isOwn ? "" : enableReferences(source, secrets) };
  })
    .filter(({ text }) => text.trim() !== "");
  const specific = used.filter(({ text, template }) => text !== template);
  const secrets = [...new Set(used.flatMap(({ secrets }) => secrets))].join();
  return {
    kind: "write",
    spec: {
      patches: used.map(({ text }) => text),
      patchIds: used.map(({ id }) => id),
      missingVariables: [...missing],
      templates: Object.fromEntries(specific.map(({ id, template }) => [id, template])),
    },
    labels: machine.metadata.labels,
    annotations: secrets === "" ? {} : { [ANNOTATION_SECRETS]: secrets },
  };
}

export { patchesOf };
