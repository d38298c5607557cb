// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the changes of a cluster's template that reconfigure running machines through patches. @module */

import { createHash } from "node:crypto";
import { fromBinary } from "@bufbuild/protobuf";
import { isSameBytes } from "../../../lib/base/bytes.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterTemplateRecord } from "../../../resources/cluster/handover.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { listedSecrets, secretId } from "../../../resources/config/config_secret.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { hasChanged } from "../../../resources/rules.ts";
import { machineOfPatch } from "../../../resources/templates/existing.ts";
import { hasGeneratedId } from "../../../resources/templates/ids.ts";
import type { RenderedTemplate } from "../../../resources/templates/load.ts";
import { isOfSecret } from "../../../resources/templates/secret_changes.ts";
import type { TemplateChange } from "../../../resources/templates/template_change.ts";

function sorted(pairs: Metadata["labels"]): [string, string][] {
  return Object.entries(pairs).sort(([a], [b]) => a < b ? -1 : 1);
}

/** Identifies the patches of a template, with the values of their secrets. */
export function digestOfPatches({ resources, secrets }: RenderedTemplate): string {
  const hash = createHash("sha256");
  for (const { metadata, protoSpec } of resources) {
    if (metadata.type !== ConfigPatch.type) continue;
    const values = listedSecrets(metadata).map((name) => [name, secrets.get(name)?.value]);
    hash.update(
      JSON.stringify([metadata.id, sorted(metadata.labels), values, protoSpec.toBase64()]),
    );
  }
  return hash.digest("hex").slice(0, 16);
}

/** The patches of a set or a machine that the commit adds must be there before its machines join. */
function hasMachines(state: StateView, cluster: string, patch: Metadata | undefined): boolean {
  if (patch === undefined) return false;
  const [machine, set] = [machineOfPatch(patch), patch.labels[LABEL_MACHINE_SET]];
  if (machine === undefined) return !set || peekResource(state, MachineSet, set) !== undefined;
  return peekResource(state, MachineSetNode, machine)?.metadata.labels[LABEL_CLUSTER] === cluster;
}

/** An update of annotations, as when a source adopts a cluster, reaches no machine. */
export function hasEffect(state: StateView, { verb, resource }: TemplateChange): boolean {
  const stored = state.peek(resource.metadata);
  if (verb !== "update" || stored === undefined) return true;
  const [before, after] = [stored, resource]
    .map(({ metadata }) => [sorted(metadata.labels), listedSecrets(metadata)]);
  return hasChanged(before, after) || !isSameBytes(stored.protoSpec, resource.protoSpec);
}

/** Whether a change of the template's record would turn one of these patches into a hand-made one. */
function forgets({ verb, resource }: TemplateChange, patches: readonly Metadata[]): boolean {
  if (resource.metadata.type !== ClusterTemplateRecord.type) return false;
  const kept = verb === "delete"
    ? []
    : fromBinary(ClusterTemplateRecord.schema, resource.protoSpec).entries;
  return patches.some((patch) =>
    !hasGeneratedId(patch) && !kept.some(({ type, id }) => type === patch.type && id === patch.id)
  );
}

/** The changes that must wait for the cluster's turn; none if they would reach no machine. */
export function findPatchChanges(
  state: StateView,
  cluster: string,
  changes: readonly TemplateChange[],
): TemplateChange[] {
  const patches = changes.filter(({ resource: { metadata } }) =>
    metadata.type === ConfigPatch.type &&
    [metadata, state.peek(metadata)?.metadata].some((each) => hasMachines(state, cluster, each))
  );
  const used = listResources(state, ConfigPatch, { [LABEL_CLUSTER]: cluster })
    .flatMap(({ metadata }) => listedSecrets(metadata)).map((name) => secretId(cluster, name));
  const secrets = changes.filter((each) =>
    isOfSecret(each) && used.includes(each.resource.metadata.id)
  );
  const isRotated = secrets.some(({ verb }) => verb !== "delete");
  if (!isRotated && !patches.some((each) => hasEffect(state, each))) return [];
  const deleted = patches.flatMap(({ verb, resource }) =>
    verb === "delete" ? resource.metadata : []
  );
  return [...patches, ...secrets, ...changes.filter((each) => forgets(each, deleted))];
}
