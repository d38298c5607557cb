// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the machines that joined a cluster outside git, such as a replacement. No commit has asked
 * for their wipe, so it needs a confirmation even if the source may wipe without one.
 *
 * A listed machine is from git if it has the source's annotation. The machines of a class have none,
 * so the inventory records the size that git last gave their set.
 *
 * @module
 */

import { create, fromBinary } from "@bufbuild/protobuf";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type GitHandChange,
  GitHandChangeSchema,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import {
  ANNOTATION_REPLACE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import type { RenderedTemplate } from "../../../resources/templates/load.ts";
import type { TemplateChange } from "../../../resources/templates/template_change.ts";

type Sizes = Readonly<Record<string, number>>;

const UNLIMITED = 2 ** 32 - 1;

/** The sizes of the sets that have a class. */
export function sizesOf({ resources }: Pick<RenderedTemplate, "resources">): Sizes {
  return Object.fromEntries(resources.flatMap(({ metadata, protoSpec }) => {
    if (metadata.type !== MachineSet.type) return [];
    const set = { metadata, spec: fromBinary(MachineSet.schema, protoSpec) };
    return allocationOf(set) ? [[metadata.id, Math.min(sizeOf(set), UNLIMITED)]] : [];
  }));
}

function setOf({ labels }: Metadata): string {
  return labels[LABEL_MACHINE_SET] ?? "";
}

function bySet(nodes: readonly Metadata[]): Record<string, { ids: string[] }> {
  return Object.fromEntries(
    [...Map.groupBy(nodes, setOf)].map(([set, own]) => [set, { ids: own.map(({ id }) => id) }]),
  );
}

/**
 * The growth by hand that these changes would take back, if there is any.
 *
 * @param applied The sizes in the last commit that the cluster matched.
 */
export function findHandChange(
  state: StateView,
  template: Pick<RenderedTemplate, "resources">,
  changes: readonly TemplateChange[],
  applied: Sizes,
): GitHandChange | undefined {
  const wanted = sizesOf(template);
  const added: Metadata[] = [];
  const sizes: Record<string, number> = {};
  for (const { verb, resource: { metadata: { type, id } } } of changes) {
    const node = type === MachineSetNode.type && peekResource(state, MachineSetNode, id)?.metadata;
    if (node && verb === "delete" && !managerOf(node) && !(LABEL_FROM_CLASS in node.labels)) {
      added.push(node);
    }
    const set = type === MachineSet.type && peekResource(state, MachineSet, id);
    if (!set) continue;
    const size = Math.min(sizeOf(set), UNLIMITED);
    if (size > (applied[id] ?? 0) && size > (wanted[id] ?? 0)) sizes[id] = size;
    if (verb !== "delete" || managerOf(set.metadata) || allocationOf(set)) continue;
    const members = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: id });
    added.push(...members.flatMap(({ metadata }) => managerOf(metadata) ? [] : metadata));
  }
  if (added.length + Object.keys(sizes).length === 0) return undefined;
  const removed = template.resources.map(({ metadata }) => metadata).filter((listed) => {
    if (listed.type !== MachineSetNode.type) return false;
    if (added.every((node) => setOf(node) !== setOf(listed))) return false;
    const node = peekResource(state, MachineSetNode, listed.id)?.metadata;
    return node?.phase !== "running" || ANNOTATION_REPLACE in node.annotations;
  });
  return create(GitHandChangeSchema, { added: bySet(added), removed: bySet(removed), sizes });
}
