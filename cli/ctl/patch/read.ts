// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl patch list` and `show`, and the lookup of patch names. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, selectionOf } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_DISABLED,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { specOf, timeText } from "../../../resources/text/print.ts";
import { usageError } from "../../usage.ts";
import { getCluster } from "../cluster/list.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { type HostNames, readHostNames, resolveMachine } from "../machine/name.ts";
import { printRows } from "../output/rows.ts";
import type { OutputOptions } from "../output/formats.ts";
import { warnOfHolds } from "../rollout/holds.ts";
import { readSelection } from "../usage.ts";
import { print } from "../output/print.ts";
import type { LabelQuery } from "../../../lib/cosi/state/label_query.ts";
import { readStatuses } from "./statuses.ts";

/** The option `--cluster` of the patch commands. */
export interface PatchOptions extends ConnectOptions {
  readonly cluster?: string;
}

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

async function listPatches(
  state: State,
  word: string | undefined,
  selector?: LabelQuery,
): Promise<readonly RawResource[]> {
  const labels = word === undefined ? {} : { [LABEL_CLUSTER]: await getCluster(state, word) };
  return (await state.list(ConfigPatch, selectionOf(labels, selector?.terms))).filter((
    { metadata },
  ) => metadata.phase === "running");
}

/** Finds a patch by its ID, or by the annotation `name` that commands and templates give it. */
export async function getPatch(
  state: State,
  word: string,
  { cluster }: PatchOptions,
): Promise<RawResource> {
  const [name, patches] = [word.trim(), await listPatches(state, cluster)];
  const named = patches.filter(({ metadata }) => metadata.annotations.name === name);
  const found = patches.find(({ metadata }) => metadata.id === name) ??
    (named.length === 1 ? named[0] : undefined);
  if (found !== undefined) return found;
  if (named.length > 1) {
    const ids = named.map(({ metadata }) => `  ${metadata.id}`).join("\n");
    throw usageError(`${named.length} patches are called "${name}"; use one of these IDs:\n${ids}`);
  }
  const nearest = findNearest(
    name,
    patches.flatMap(({ metadata }) => [metadata.id, metadata.annotations.name ?? ""]),
  );
  throw new CodedError(
    "notFound",
    `Cannot find config patch "${name}": ${
      nearest ? `did you mean "${nearest}"?` : 'see "batuta ctl patch list"'
    }`,
  );
}

/** The text of a patch. The server's YAML has it even if the client compressed it. */
export function textOfPatch(patch: RawResource): string {
  const { data, compressedData } = patch.decode(ConfigPatch.schema);
  if (compressedData.length === 0) return data;
  const { data: decompressed } = specOf(patch) as { data?: unknown };
  if (typeof decompressed === "string" && decompressed !== "") return decompressed;
  throw new CodedError(
    "failedPrecondition",
    `Cannot read config patch "${patch.metadata.id}": the server cannot decompress it; see "batuta dictionary --help"`,
  );
}

/** Prints the content of a patch. */
export async function runPatchShow(
  word: string,
  options: PatchOptions & OutputOptions,
): Promise<void> {
  const patch = await withState(options, (state) => getPatch(state, word, options));
  const content = textOfPatch(patch);
  const text = () => content.endsWith("\n") ? content : `${content}\n`;
  print(options.output, { ...rowOf(patch.metadata), content }, text);
}

function rowOf(patch: Metadata, names?: HostNames) {
  const { scope, target } = scopeOf(patch);
  return {
    id: patch.id,
    name: patch.annotations.name ?? "",
    cluster: patch.labels[LABEL_CLUSTER] ?? "",
    scope,
    target: names?.inText(target) ?? target,
    enabled: !(LABEL_DISABLED in patch.labels),
    updated: timeText(patch.updated ?? patch.created),
    owner: patch.owner,
    labels: patch.labels,
  };
}

/** Returns a test for the patches that select a machine. */
async function selectorOf(state: State, word: string): Promise<(patch: Metadata) => boolean> {
  const id = await resolveMachine(state, word);
  const node = (await findResource(state, MachineSetNode, id))?.metadata.labels ?? {};
  const targets = [id, node[LABEL_CLUSTER], node[LABEL_MACHINE_SET], id];
  return (patch) => {
    const { rank, target } = scopeOf(patch);
    return targets[rank] === target &&
      (rank === 0 || patch.labels[LABEL_CLUSTER] === node[LABEL_CLUSTER]);
  };
}

/** Prints one line for each patch. */
export async function runPatchList(
  options: PatchOptions & OutputOptions & { readonly machine?: string; readonly selector?: string },
): Promise<void> {
  const { cluster, machine, output } = options;
  const [selector] = readSelection(options.selector).labelQueries ?? [];
  await withState(options, async (state, channel) => {
    const isWanted = machine === undefined ? () => true : await selectorOf(state, machine);
    const names = output === "table" || output === "wide" ? await readHostNames(state) : undefined;
    const patches = (await listPatches(state, cluster, selector)).map(({ metadata }) => metadata)
      .filter(isWanted).sort((a, b) => scopeOf(a).rank - scopeOf(b).rank);
    const byCluster = Map.groupBy(patches, ({ labels }) => labels[LABEL_CLUSTER] ?? "");
    const statusOf = await readStatuses({ state, channel }, output === "name" ? [] : patches);
    const rows = [...byCluster.keys()].sort().flatMap((name) =>
      (byCluster.get(name) ?? []).map((patch) => {
        const { phase, text } = statusOf(patch);
        return { ...rowOf(patch, names), status: names ? text : phase, statusText: text };
      })
    );
    printRows(rows, output, {
      key: "id",
      wide: ["updated", "owner"],
      dataOnly: ["labels", "statusText"],
      empty: "no config patches",
    });
  });
  await warnOfHolds(options);
}
