// SPDX-License-Identifier: AGPL-3.0-or-later

/** The machines that a `set` command changes, and the patches in which it keeps their settings. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import type { Metadata, Resource } from "../../../lib/cosi/resource.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { parseValues } from "../../../lib/lang/yaml/value.ts";
import {
  joinDocuments,
  PATCH_LAYOUT,
  writeYaml,
  type YamlValue,
} from "../../../lib/lang/yaml/write.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_DISABLED,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { pick } from "../../../resources/templates/merge.ts";
import type { Pairs, PatchItem } from "../../../resources/templates/model.ts";
import { resolveMachine } from "../machine/name.ts";
import { textOfPatch } from "../patch/read.ts";
import { applyChange, deleteChange } from "../plan/change_set.ts";
import { creationOf } from "../plan/review.ts";
import type { LinkedMachine } from "./live_network.ts";

/** The highest weight that users are likely to leave free, so that a setting takes effect. */
const WEIGHT = 900;

/** A machine, and the labels of its MachineSetNode; none if it is in no cluster. */
export interface Placed {
  readonly metadata: Metadata;
  readonly place: Pairs;
}

/** Such a machine with its status. */
export type Member = Placed & LinkedMachine;

/** A config patch and its text. */
export interface Patch {
  readonly metadata: Metadata;
  readonly text: string;
}

/** A cluster, a machine set or one machine. */
export interface Scope<M extends Placed = Placed> {
  /** The labels that give a patch this scope. */
  readonly labels: Pairs;
  readonly members: readonly M[];
  /** Those of the whole cluster, and those that follow a single machine into any cluster. */
  readonly patches: readonly Patch[];
}

/** Whether a resource with these labels applies to a machine. */
export function selects(labels: Pairs, { metadata: { id }, place }: Placed): boolean {
  const machine = labels[LABEL_MACHINE] ?? labels[LABEL_CLUSTER_MACHINE];
  if (machine !== undefined) return machine.toLowerCase() === id;
  return [undefined, place[LABEL_MACHINE_SET]].includes(labels[LABEL_MACHINE_SET]);
}

/** The name of a machine for a message. */
export function nameOf({ metadata, spec }: Resource<typeof MachineStatus>): string {
  return spec.network?.hostname || metadata.id;
}

/** The patches with these labels. */
export async function readPatches(state: State, labels: Pairs): Promise<Patch[]> {
  const patches = await state.list(ConfigPatch, selectionOf(labels)).catch((error) => {
    // A role on one cluster cannot read the patches that belong to no cluster.
    if (codeOf(error) !== "permissionDenied" || !(LABEL_MACHINE in labels)) throw error;
    return [] as RawResource[];
  });
  return patches.filter(({ metadata }) => metadata.phase === "running")
    .map((patch) => ({ metadata: patch.metadata, text: textOfPatch(patch) }));
}

/** Ignores the refusal of a read that not every role may make. */
export function unlessDenied(error: unknown): undefined {
  if (codeOf(error) !== "permissionDenied") throw error;
}

/** Reads the scope of a whole cluster. */
export async function readClusterScope(state: State, cluster: string): Promise<Scope> {
  const labels = { [LABEL_CLUSTER]: cluster };
  const [nodes, patches] = await Promise.all([
    findResources(state, MachineSetNode, selectionOf(labels)),
    readPatches(state, labels),
  ]);
  const members = nodes.map(({ metadata }) => ({ metadata, place: metadata.labels }));
  return { labels, members, patches };
}

/** Adds the statuses, which are large, to the members of a cluster or a machine set. */
export async function withStatuses(state: State, scope: Scope): Promise<Scope<Member>> {
  const machines = await findResources(state, MachineStatus, selectionOf(scope.labels));
  const labelled = new Map(machines.map((machine) => [machine.metadata.id, machine]));
  // The status of a new member gets the label a moment later.
  const found = await Promise.all(scope.members.map(async ({ metadata: { id }, place }) => {
    const machine = labelled.get(id) ??
      await findResource(state, MachineStatus, id).catch(unlessDenied);
    return machine === undefined ? [] : [{ ...machine, place }];
  }));
  return { ...scope, members: found.flat() };
}

/** Narrows the scope of a cluster to a machine set. */
export function withinSet<M extends Placed>(cluster: Scope<M>, set: string): Scope<M> {
  const labels = { ...cluster.labels, [LABEL_MACHINE_SET]: set };
  return { ...cluster, labels, members: cluster.members.filter((each) => selects(labels, each)) };
}

/** Reads the scope of a machine: within its cluster if it has one, so that an export has its patches. */
export async function readMachineScope(
  state: State,
  word: string,
): Promise<[Scope<Member>, Member]> {
  const id = await resolveMachine(state, word);
  const anywhere = { [LABEL_MACHINE]: id };
  const [status, node, patches] = await Promise.all([
    findResource(state, MachineStatus, id),
    findResource(state, MachineSetNode, id),
    readPatches(state, anywhere),
  ]);
  if (status === undefined) {
    throw new CodedError(
      "notFound",
      `Cannot find machine "${word}": it has not joined this server`,
    );
  }
  const place = node?.metadata.labels ?? {};
  const [member, cluster] = [{ ...status, place }, place[LABEL_CLUSTER]];
  if (cluster === undefined) return [{ labels: anywhere, members: [member], patches }, member];
  patches.push(...await readPatches(state, { [LABEL_CLUSTER]: cluster }));
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CLUSTER_MACHINE]: id };
  return [{ labels, members: [member], patches }, member];
}

/** The ID that `patch create` would choose, and that of a machine before it joined its cluster. */
function idsOf({ labels }: Pick<Scope, "labels">, name: string): [string, ...string[]] {
  const idOf = (target = "") => `${WEIGHT}-${name}-${target}`;
  const [cluster, machine] = [labels[LABEL_CLUSTER], labels[LABEL_CLUSTER_MACHINE]];
  if (machine !== undefined) return [idOf(`${cluster}-${machine}`), idOf(machine)];
  return [idOf(labels[LABEL_MACHINE] ?? labels[LABEL_MACHINE_SET] ?? cluster)];
}

/** The patch of a setting, for the template of a new cluster. */
export function patchItemOf(labels: Pairs, name: string, inline: string): PatchItem {
  return { name, idOverride: idsOf({ labels }, name)[0], inline };
}

/** The patch in which a scope has a setting. */
export function findOwnPatch(scope: Scope, name: string): Patch | undefined {
  return idsOf(scope, name)
    .flatMap((id) => scope.patches.filter(({ metadata }) => metadata.id === id))[0];
}

/** The enabled patches that apply to a machine of the scope, except for the scope's own `name`. */
export function otherPatches(scope: Scope, name: string): Patch[] {
  return scope.patches.filter(({ metadata: { id, labels } }) =>
    !idsOf(scope, name).includes(id) && !(LABEL_DISABLED in labels) &&
    scope.members.some((member) => selects(labels, member))
  );
}

/** The kind of a document, or `v1alpha1`, and the keys that lead to a field. Without keys, the document. */
export type Setting = readonly [kind: string, ...keys: string[]];

/** Whether a patch sets or deletes one of these settings. */
export function hasSetting({ text }: Patch, settings: readonly Setting[]): boolean {
  const child = (value: unknown, key: string): unknown =>
    Object.hasOwn(Object(value), key) ? Object(value)[key] : undefined;
  return parseValues(text).some((document) =>
    settings.some(([kind, ...keys]) =>
      (child(document, "kind") ?? "v1alpha1") === kind &&
      (keys.reduce(child, document) ?? "") !== ""
    )
  );
}

/** The error for a setting that is in a patch which the command does not manage. */
export function setElsewhere(action: string, { metadata: { id } }: Patch): CodedError {
  return new CodedError(
    "failedPrecondition",
    `Cannot ${action}: config patch "${id}" has this setting; change it with "batuta ctl patch edit"`,
  );
}

/** The text of a patch. */
export function patchText(...documents: readonly YamlValue[]): string {
  return joinDocuments(documents.map((document) => writeYaml(document, PATCH_LAYOUT)));
}

/** The changes that give the scope's patch of this name a text, or delete the patch. */
export function writePatch(scope: Scope, name: string, data: string | undefined): Change[] {
  const ids = idsOf(scope, name);
  const stored = scope.patches.map(({ metadata }) => metadata).filter(({ id }) => ids.includes(id));
  if (data === undefined) return stored.map(deleteChange);
  const [id] = ids;
  const own = stored.find((metadata) => metadata.id === id);
  const write = own === undefined
    ? creationOf(ConfigPatch, id, { spec: { data }, labels: scope.labels, annotations: { name } })
    : applyChange(draftOf(ConfigPatch, own, {
      spec: { data },
      labels: pick(own.labels, (key) => key !== LABEL_DISABLED),
    }));
  return [write, ...stored.filter((metadata) => metadata !== own).map(deleteChange)];
}
