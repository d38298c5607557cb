// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the written config patches whose labels select no machine, usually by a typo. @module */

import { type Metadata, refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { changesToTypes, type Effect, type PreviewContext } from "../view/preview/context.ts";

const MAX_WARNINGS = 100;

/** Returns a warning for each such patch. */
export function findUnusedPatches(context: PreviewContext): Pick<Effect, "ref" | "text">[] {
  return changesToTypes(context, ConfigPatch).flatMap(({ ref }) => {
    const patch = context.after.peek(ref);
    const reason = patch && whyUnused(context.after, patch.metadata);
    return reason ? { ref, text: `Config patch "${ref.id}" selects no machine: ${reason}.` } : [];
  }).slice(0, MAX_WARNINGS);
}

function whyUnused(state: StateView, { labels }: Metadata): string | undefined {
  const {
    [LABEL_CLUSTER]: cluster = "",
    [LABEL_MACHINE]: machine,
    [LABEL_MACHINE_SET]: set,
    [LABEL_CLUSTER_MACHINE]: member,
  } = labels;
  const isInCluster = (type: ResourceType, id: string): boolean =>
    state.peek(refOf(type, id))?.metadata.labels[LABEL_CLUSTER] === cluster;
  if (machine !== undefined) {
    return state.peek(refOf(Machine, machine)) ? undefined : `machine "${machine}" has not joined`;
  }
  if (!state.peek(refOf(Cluster, cluster))) return `cluster "${cluster}" does not exist`;
  if (member !== undefined) {
    if (isInCluster(MachineSetNode, member)) return undefined;
    return `cluster "${cluster}" has no machine with the UUID "${member}"`;
  }
  if (set === undefined || isInCluster(MachineSet, set)) return undefined;
  return `cluster "${cluster}" has no machine set "${set}"`;
}
