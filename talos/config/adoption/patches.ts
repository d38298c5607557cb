// SPDX-License-Identifier: AGPL-3.0-or-later

/** Groups the edits of all machines into patches of the cluster, the roles and the machines. @module */

import { referredSecrets } from "../../../lib/lang/secret_references.ts";
import {
  joinDocuments,
  PATCH_LAYOUT,
  writeYaml,
  type YamlValue,
} from "../../../lib/lang/yaml/write.ts";
import type { MachineType } from "../generate/input.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { concealCredentials, type SecretNames } from "./credentials.ts";
import { type Edit, locationOf, treeOf } from "./edits.ts";
import { type AppliedPatch, overlaps, type PatchScope, rankOf } from "./given_patches.ts";

/** The edits that a machine needs. */
export interface MachineEdits {
  readonly id: string;
  readonly machineType: MachineType;
  readonly edits: readonly Edit[];
  /** The given patches, after which the edits apply. */
  readonly applied?: readonly AppliedPatch[];
}

/** A config patch for one machine, for all machines of a role, or else for the whole cluster. */
export interface DerivedPatch extends PatchScope {
  /** The patch only deletes values, and comes before the other patch of its scope. */
  readonly isPreparation: boolean;
  /** With its credentials. */
  readonly text: string;
  /** With references in place of the credentials that can be secrets. */
  readonly stored: string;
  /** The names of those secrets. */
  readonly secrets: readonly string[];
  /** The stored text without any credentials. */
  readonly shown: string;
}

/** Settings that are usually equal on all nodes, and are valid on a worker. */
const OF_ALL_NODES = new RegExp(
  `^(?:${
    [
      "debug|persist",
      "machine\\.(?:kubelet|registries|time|sysctls|sysfs|env|files|kernel|logging)",
      "machine\\.features\\.(?!kubernetesTalosAPIAccess)\\w+",
      "machine\\.network\\.(?:nameservers|searchDomains|extraHostEntries|kubespan)",
      "cluster\\.(?:network|discovery|externalCloudProvider)",
      "(?:Registry\\w+|TimeSync|Resolver|StaticHost|TrustedRoots|Sysctl|DiscoveryService)Config",
      "Kube(?:let|Span|Network|Prism)Config",
    ].join("|")
  })(?:\\.|$)(?!nodeIP)`,
);

/** Settings that all control planes must agree on. */
const OF_KUBERNETES = /^(?:cluster\.|Kube(?!NodeConfig))/;

/**
 * Derives the patches, in the order in which they apply.
 *
 * Machines that are added later get the patches of the cluster and of their role. Only a comparison
 * of machines shows that a setting is meant for all, so with one machine of a role, or without
 * workers, only well-known settings are shared. Hostnames and addresses stay with their machine.
 *
 * @param secrets Receives the credentials to which the stored texts refer.
 */
export function derivePatches(
  machines: readonly MachineEdits[],
  secrets: SecretNames = new Map(),
): DerivedPatch[] {
  const lifted = new Map(machines.map(({ id }) => [id, new Set<string>()]));
  const left = ({ id, edits }: MachineEdits) =>
    edits.filter(({ key }) => !lifted.get(id)?.has(key));
  const lift = (group: readonly MachineEdits[], scope: PatchScope, only?: readonly RegExp[]) => {
    const [first = [], ...others] = group.map(left);
    const keys = others.map((edits) => new Set(edits.map(({ key }) => key)));
    const later = group.flatMap(({ applied = [] }) => applied)
      .filter((patch) => rankOf(patch) > rankOf(scope)).flatMap(({ edits }) => edits);
    const movable = first.filter((edit) => !later.some((other) => overlaps(edit, other)));
    const shared = movable.filter((edit) =>
      keys.every((each) => each.has(edit.key)) &&
      (only?.some((pattern) => pattern.test(locationOf(edit))) ?? true)
    );
    for (const { id } of group) for (const { key } of shared) lifted.get(id)?.add(key);
    return patchesOf(shared, scope, secrets);
  };
  const roles = Map.groupBy(machines, ({ machineType }) => machineType);
  return [
    ...lift(machines, {}, roles.size > 1 ? undefined : [OF_ALL_NODES]),
    ...[...roles].flatMap(([machineType, group]) =>
      lift(group, { machineType }, group.length > 1 ? undefined : [OF_ALL_NODES, OF_KUBERNETES])
    ),
    ...machines.flatMap((machine) => lift([machine], { machineId: machine.id })),
  ];
}

/** The patches that apply to a machine, in their order. */
export function patchesFor<P extends PatchScope>(
  patches: readonly P[],
  { id, machineType }: Omit<MachineEdits, "edits">,
): P[] {
  return patches.filter((patch) =>
    (patch.machineId ?? id) === id && (patch.machineType ?? machineType) === machineType
  ).sort((a, b) => rankOf(a) - rankOf(b));
}

/** One patch cannot both delete and set a value, so such deletions get a patch of their own. */
export function patchesOf(
  edits: readonly Edit[],
  scope: PatchScope,
  names: SecretNames,
): DerivedPatch[] {
  const placeOf = ({ kind, name, path }: Edit) => JSON.stringify([kind, name, path]);
  const written = new Set(edits.filter(({ action }) => action !== "delete").map(placeOf));
  const isEarly = (edit: Edit) => edit.action === "delete" && written.has(placeOf(edit));
  return [true, false].flatMap((isPreparation) => {
    const documents = documentsOf(edits.filter((edit) => isEarly(edit) === isPreparation));
    if (documents.length === 0) return [];
    const concealed = documents.map((document) => concealCredentials(document, names));
    const write = (each: readonly YamlValue[]) =>
      joinDocuments(each.map((document) => writeYaml(document, PATCH_LAYOUT)));
    const text = write(documents);
    const stored = write(concealed.map((each) => each.stored));
    const shown = write(concealed.map((each) => each.shown));
    const secrets = stored === text ? [] : referredSecrets(stored);
    return [{ ...scope, isPreparation, text, stored, secrets, shown }];
  });
}

function documentsOf(edits: readonly Edit[]): YamlValue[] {
  return [...Map.groupBy(edits, ({ kind, name }) => `${kind}/${name}`).values()].map((changes) => {
    const { kind = MAIN_KIND, name = "" } = changes[0] ?? {};
    const header = new Map<string, YamlValue>();
    if (kind !== MAIN_KIND) header.set("apiVersion", "v1alpha1").set("kind", kind);
    if (name !== "") header.set("name", name);
    return treeOf(changes, header);
  });
}
