// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the resources of an adopted cluster. Every write can be repeated. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Metadata, ResourceType } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import {
  type Content,
  createResource,
  draftOf,
  findResource,
  findResources,
  newMetadata,
  putResource,
  removeResource,
  selectionOf,
} from "../../../lib/cosi/typed.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { adoptionTokenName, isImporting } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ImportedClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_FOR_MACHINES,
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_SECRETS,
  ANNOTATION_VERSION_CONTRACT,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { whyTokenIsInvalid } from "../../../resources/link/join_token_terms.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import type { DerivedPatch } from "../../../talos/config/adoption/patches.ts";
import type { AdoptionPlan } from "../../../talos/config/adoption/plan.ts";
import { formatContract } from "../../../talos/config/contract.ts";
import type { MachineType } from "../../../talos/config/generate/input.ts";
import { bundleToYaml } from "../../../talos/config/secrets/bundle.ts";
import {
  extensionsIdOf,
  NAME_ANNOTATION,
  setIdOf,
  weightedIdOf,
} from "../../../resources/templates/ids.ts";
import { clusterSpecOf, setSpecOf } from "../../../resources/templates/specs.ts";
import { withSecretRedacted } from "../join_token/join_token.ts";
import { applyChange } from "../plan/change_set.ts";
import type { ReadNode } from "./nodes.ts";
import type { DerivedSetting } from "./settings.ts";
import type { GivenPatch } from "../../../talos/config/adoption/given_patches.ts";

/** A plan, and the names that the cluster gets on the server. */
export interface Adoption extends AdoptionPlan<ReadNode> {
  readonly name: string;
  /** The ID of the offered Talos version that the nodes run. */
  readonly release: string;
  readonly settings: readonly DerivedSetting[];
  /** The owner's files that are not kept, each with the reason. */
  readonly skippedFiles?: readonly string[];
  /** Absent if no pod has the role `os:admin`, or the user has not chosen yet. */
  readonly podAdminChoice: string | undefined;
}

interface Wanted {
  readonly type: ResourceType;
  readonly id: string;
  readonly content: Content<ResourceType>;
}

const ROLES = {
  controlplane: { kind: "ControlPlane", label: LABEL_CONTROL_PLANE_ROLE },
  worker: { kind: "Workers", label: LABEL_WORKER_ROLE },
} as const;

/** The weights are lower than those of all patches that users add, so those win in their scope. */
const PREPARATION = { name: "adopted-deletions", weight: 10 };
const ADOPTED = { name: "adopted", weight: 20 };
/** The owner's files come first, because the derived patches complete them. */
const FILE_WEIGHT = 5;

function wanted<T extends ResourceType>(type: T, id: string, content: Content<T>): Wanted {
  return { type, id, content };
}

/** The ID of the machine set that an adoption creates for a role. */
export function setOf(cluster: string, machineType: MachineType): string {
  return setIdOf(cluster, { kind: ROLES[machineType].kind });
}

type Scope = Pick<DerivedPatch, "machineId" | "machineType">;

function scopeLabelsOf(cluster: string, { machineId, machineType }: Scope): Record<string, string> {
  return {
    [LABEL_CLUSTER]: cluster,
    ...(machineType === undefined ? {} : { [LABEL_MACHINE_SET]: setOf(cluster, machineType) }),
    ...(machineId === undefined ? {} : { [LABEL_CLUSTER_MACHINE]: machineId }),
  };
}

/** The ConfigPatch for a derived patch. */
export function patchResourceOf(cluster: string, patch: DerivedPatch): Wanted {
  const { isPreparation, stored, secrets } = patch;
  const { name, weight } = isPreparation ? PREPARATION : ADOPTED;
  const labels = scopeLabelsOf(cluster, patch);
  return wanted(ConfigPatch, weightedIdOf(weight, labels, name), {
    spec: { data: stored },
    labels,
    annotations: {
      [NAME_ANNOTATION]: name,
      ...secrets.length > 0 && { [ANNOTATION_SECRETS]: secrets.join(",") },
    },
  });
}

/** The ConfigPatch for a file of the owner. */
export function fileResourceOf(cluster: string, patch: GivenPatch): Wanted {
  const labels = scopeLabelsOf(cluster, patch);
  return wanted(ConfigPatch, weightedIdOf(FILE_WEIGHT, labels, patch.name), {
    spec: { data: patch.text },
    labels,
    annotations: { [NAME_ANNOTATION]: patch.name },
  });
}

function isFile({ id, labels, annotations }: Metadata): boolean {
  return id === weightedIdOf(FILE_WEIGHT, labels, annotations[NAME_ANNOTATION] ?? "");
}

/** The owner's files that an earlier run has stored. */
export async function findStoredFiles(state: State, cluster: string): Promise<GivenPatch[]> {
  const stored = await findResources(state, ConfigPatch, selectionOf({ [LABEL_CLUSTER]: cluster }));
  return stored.filter(({ metadata }) => isFile(metadata)).map(({ metadata, spec }) => {
    const { [LABEL_CLUSTER_MACHINE]: machineId, [LABEL_MACHINE_SET]: set } = metadata.labels;
    const machineType: MachineType = set === setOf(cluster, "worker") ? "worker" : "controlplane";
    const name = metadata.annotations[NAME_ANNOTATION] ?? "";
    return { name, text: spec.data, ...machineId && { machineId }, ...set && { machineType } };
  });
}

/** They have the IDs that a template would give them. */
function extensionsOf({ name, settings }: Adoption): Wanted[] {
  return settings.filter((each) => each.name === "extensions").map((setting) => {
    const labels = scopeLabelsOf(name, setting);
    const spec = { extensions: [...setting.items] };
    return wanted(ExtensionsConfiguration, extensionsIdOf(labels), { spec, labels });
  });
}

function annotationsOf(settings: readonly DerivedSetting[], scope: Scope): Record<string, string> {
  return Object.fromEntries(settings.flatMap(({ name, items, machineId, machineType }) => {
    const isOwn = machineId === scope.machineId && machineType === scope.machineType;
    return isOwn && name !== "extensions" ? [[SETTINGS[name].key, items.join(" ")]] : [];
  }));
}

function clusterOf({ name, release, ...plan }: Adoption, marks: Record<string, string>) {
  return ({
    spec: clusterSpecOf({
      kind: "Cluster",
      talos: { version: release },
      kubernetes: { version: plan.kubernetesVersion },
    }),
    annotations: {
      ...marks,
      ...annotationsOf(plan.settings, {}),
      [ANNOTATION_VERSION_CONTRACT]: formatContract(plan.contract),
      [SETTINGS.endpoint.key]: plan.endpoint,
      ...plan.bootsWithoutServer && { [SETTINGS.bootWithoutServer.key]: "true" },
      ...(plan.clusterName === name ? {} : { [SETTINGS.talosClusterName.key]: plan.clusterName }),
    },
  });
}

/** The patches come before the machines, so that no configuration is generated without them. */
export function partsOf(adoption: Adoption): Wanted[] {
  const { name, patches, machines, settings } = adoption;
  const labelsOf = (role: MachineType) => ({ [LABEL_CLUSTER]: name, [ROLES[role].label]: "" });
  return [
    ...[...new Set(machines.map(({ machineType }) => machineType))].sort().map((role) =>
      wanted(MachineSet, setOf(name, role), {
        spec: setSpecOf(ROLES[role]),
        labels: labelsOf(role),
        annotations: annotationsOf(settings, { machineType: role }),
      })
    ),
    ...adoption.given.map((patch) => fileResourceOf(name, patch)),
    ...patches.map((patch) => patchResourceOf(name, patch)),
    ...extensionsOf(adoption),
    ...machines.map(({ id, machineType: role }) =>
      wanted(MachineSetNode, id, {
        spec: {},
        labels: { ...labelsOf(role), [LABEL_MACHINE_SET]: setOf(name, role) },
        annotations: annotationsOf(settings, { machineId: id }),
      })
    ),
  ];
}

/** The resources for the server to validate, as those of a new cluster. */
export function changesOf(adoption: Adoption): Change[] {
  // The secrets do not exist yet.
  const patches = adoption.patches.map((patch) => ({ ...patch, stored: patch.text, secrets: [] }));
  const parts = partsOf({ ...adoption, patches });
  return [wanted(Cluster, adoption.name, clusterOf(adoption, {})), ...parts].map((
    { type, id, content },
  ) => applyChange(draftOf(type, newMetadata(type, id), content)));
}

/**
 * Stores the secrets, the locked cluster, its machine sets, patches and machines.
 *
 * @param writeSecrets Stores the write-only secrets, once the cluster is known to be the adoption's.
 */
export async function writeResources(
  state: State,
  adoption: Adoption,
  writeSecrets: () => Promise<void> = () => Promise.resolve(),
): Promise<void> {
  const { name, bundle, podAdminChoice } = adoption;
  const cluster = await findResource(state, Cluster, name);
  if (cluster !== undefined && !isImporting(cluster.metadata)) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot adopt cluster "${name}": a cluster of this name was created or unlocked in the meantime`,
    );
  }
  if (cluster === undefined) {
    await removeResource(state, ImportedClusterSecret, name);
    await createResource(state, ImportedClusterSecret, name, {
      spec: { data: bundleToYaml(bundle) },
    });
    const marks = {
      [ANNOTATION_CLUSTER_LOCKED]: "",
      [ANNOTATION_IMPORT_IN_PROGRESS]: "",
      ...podAdminChoice && { [SETTINGS.podAdmin.key]: podAdminChoice },
    };
    await createResource(state, Cluster, name, clusterOf(adoption, marks));
  }
  await writeSecrets();
  const parts = partsOf(adoption);
  const ids = new Set(parts.map(({ id }) => id));
  const stored = await findResources(state, ConfigPatch, selectionOf({ [LABEL_CLUSTER]: name }));
  for (const { metadata } of stored) {
    const { id, annotations } = metadata;
    const isOwn = isFile(metadata) ||
      [PREPARATION.name, ADOPTED.name].includes(annotations[NAME_ANNOTATION] ?? "");
    if (isOwn && !ids.has(id)) await removeResource(state, ConfigPatch, id);
  }
  const ofCluster = selectionOf({ [LABEL_CLUSTER]: name });
  for (const { metadata } of await findResources(state, ExtensionsConfiguration, ofCluster)) {
    const { id, labels } = metadata;
    if (id !== extensionsIdOf(labels) || ids.has(id)) continue;
    await removeResource(state, ExtensionsConfiguration, id);
  }
  for (const { type, id, content } of parts) await putResource(state, type, { id, ...content });
}

/** The join token of an adoption, if it has one yet. */
export async function findJoinToken(state: State, cluster: string) {
  const tokens = await findResources(state, JoinToken);
  return tokens.find(({ spec }) => spec.name === adoptionTokenName(cluster));
}

/** Creates or updates the join token that admits only the machines of the cluster. */
export async function writeJoinToken(
  state: State,
  { name, machines }: { readonly name: string; readonly machines: readonly { id: string }[] },
): Promise<string> {
  const stored = await findJoinToken(state, name);
  const problem = stored && whyTokenIsInvalid(stored.spec, Date.now());
  if (problem !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `The join token "${
        adoptionTokenName(name)
      }" ${problem}; delete it with "batuta ctl jointoken delete"`,
    );
  }
  const id = stored?.metadata.id ?? crypto.getRandomValues(new Uint8Array(24)).toHex();
  const annotations = { [ANNOTATION_FOR_MACHINES]: machines.map(({ id }) => id).join(",") };
  await withSecretRedacted(
    id,
    putResource(state, JoinToken, { id, spec: { name: adoptionTokenName(name) }, annotations }),
  );
  return id;
}
