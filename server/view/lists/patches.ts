// SPDX-License-Identifier: AGPL-3.0-or-later

/** The list of config patches, and the lookup of their names. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { findResource, selectionOf } from "../../../lib/cosi/typed.ts";
import type { ListPatchesRequest, PatchListSchema } from "../../../proto/gen/batuta/lists_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_DISABLED,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { uuidsIn, withHostNames } from "../../../resources/machine/host_names.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { timeText } from "../../../resources/text/print.ts";
import { ambiguous, checkNames } from "../names/limits.ts";
import { MachineNames } from "../names/machines.ts";
import { readVisibleNames } from "../names/service.ts";
import { readStatuses } from "./patch_statuses.ts";
import { queriesOf, type Question, whyNoCluster } from "./question.ts";
import { warningsOf } from "./warnings.ts";

/** The scopes in the order in which they are applied, each with the label that names its target. */
const SCOPES = [
  { scope: "machine", label: LABEL_MACHINE },
  { scope: "cluster", label: LABEL_CLUSTER },
  { scope: "machine-set", label: LABEL_MACHINE_SET },
  { scope: "cluster-machine", label: LABEL_CLUSTER_MACHINE },
] as const;

function scopeOf({ labels }: Metadata): { rank: number; scope: string; target: string } {
  const rank = LABEL_MACHINE in labels ? 0 : SCOPES.findLastIndex(({ label }) => label in labels);
  const { scope = "", label = "" } = SCOPES[rank] ?? {};
  return { rank, scope, target: labels[label] ?? "" };
}

/** Finds a patch by its ID, or by the annotation `name` that commands and templates give it. */
function getPatch(patches: readonly Metadata[], name: string): Metadata {
  const named = patches.filter(({ annotations }) => annotations.name === name);
  const found = patches.find(({ id }) => id === name) ?? (named.length > 1 ? undefined : named[0]);
  if (found !== undefined) return found;
  if (named.length > 1) {
    const heading = `${named.length} patches are called "${name}"; use one of these IDs`;
    throw ambiguous(heading, named.map(({ id }) => id));
  }
  const known = patches.flatMap(({ id, annotations }) => [id, annotations.name ?? ""]);
  const nearest = findNearest(name, known);
  const hint = nearest ? `did you mean "${nearest}"?` : 'see "batuta ctl patch list"';
  throw new CodedError("notFound", `Cannot find config patch "${name}": ${hint}`);
}

/** Returns a test for the patches that select a machine. */
async function selectorOf(
  { reader }: Question,
  name: string,
): Promise<(patch: Metadata) => boolean> {
  const id = parseMachineId(name) ??
    (await MachineNames.of(await reader.list(MachineStatus))).get(name);
  const node = (await findResource(reader, MachineSetNode, id))?.metadata.labels ?? {};
  const targets = [id, node[LABEL_CLUSTER], node[LABEL_MACHINE_SET], id];
  return (patch) => {
    const { rank, target } = scopeOf(patch);
    return targets[rank] === target &&
      (rank === 0 || patch.labels[LABEL_CLUSTER] === node[LABEL_CLUSTER]);
  };
}

async function selectPatches(question: Question, request: ListPatchesRequest): Promise<Metadata[]> {
  const { selector, cluster, machine, patch } = request;
  checkNames([machine, patch]);
  const [query] = queriesOf(selector);
  const isWanted = machine === undefined ? () => true : await selectorOf(question, machine);
  const missing = await whyNoCluster(question, cluster);
  if (missing !== undefined) throw missing;
  const labels = cluster === undefined ? {} : { [LABEL_CLUSTER]: cluster };
  const patches = (await question.reader.list(ConfigPatch, selectionOf(labels, query?.terms)))
    .map(({ metadata }) => metadata).filter((each) => each.phase === "running" && isWanted(each));
  if (patch !== undefined) return [getPatch(patches, patch)];
  const byCluster = Map.groupBy(
    patches.sort((a, b) => scopeOf(a).rank - scopeOf(b).rank),
    ({ labels }) => labels[LABEL_CLUSTER] ?? "",
  );
  return [...byCluster.keys()].sort().flatMap((name) => byCluster.get(name) ?? []);
}

/** Answers ListPatches. */
export async function listPatches(
  question: Question,
  request: ListPatchesRequest,
  signal: AbortSignal,
): Promise<MessageInitShape<typeof PatchListSchema>> {
  const selected = await selectPatches(question, request);
  const statusOf = request.withStatus ? await readStatuses(question, selected, signal) : undefined;
  const hasMachines = selected.some((patch) => uuidsIn(scopeOf(patch).target).length > 0);
  const names = hasMachines ? await readVisibleNames(question.visible) : undefined;
  const patches = selected.map((patch) => {
    const { scope, target } = scopeOf(patch);
    const { phase = "", text = "" } = statusOf?.(patch) ?? {};
    return {
      id: patch.id,
      name: patch.annotations.name ?? "",
      cluster: patch.labels[LABEL_CLUSTER] ?? "",
      scope,
      target,
      targetName: withHostNames(target, (id) => names?.findUniqueName(id)),
      enabled: !(LABEL_DISABLED in patch.labels),
      updated: timeText(patch.updated ?? patch.created),
      owner: patch.owner,
      labels: request.withLabels ? patch.labels : {},
      status: phase,
      statusText: text,
    };
  });
  if (request.patch !== undefined) return { patches };
  return { patches, warnings: warningsOf(question, request.cluster) };
}
