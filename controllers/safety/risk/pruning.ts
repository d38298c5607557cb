// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the objects that a manifest group would delete from Kubernetes, and the risk of that. @module */

import { createHash } from "node:crypto";
import { codeOf } from "../../../lib/base/errors.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { derived, many } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  formatObjectName,
  holdsData,
  objectKey,
  type ObjectName,
  parseManifests,
  UNDELETABLE_NAMESPACES,
} from "../../../lib/lang/yaml/manifests.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../../proto/gen/omni/specs_pb.ts";
import {
  isDryRun,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
  withoutPosition,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import type { LocatedRisk, Risk } from "../risk_decision.ts";

/** The text of a group, which clients may have compressed. */
export type TextOf = (group: ManifestGroup) => string;

/** What the next sync of a group deletes. */
export interface Pruning {
  readonly objects: readonly ObjectName[];
  /** The objects that leave the group, and that Helm's resource policy keeps. */
  readonly kept: readonly ObjectName[];
  readonly risks: readonly Risk[];
}

const NOTHING: Pruning = { objects: [], kept: [], risks: [] };
const MAX_NAMED = 20;

/** Parsing a large group takes long, and most calls are for groups that have not changed. */
const parsed = new WeakMap<ManifestGroup["spec"], readonly ObjectName[]>();

/** The objects of a group. Throws `invalidArgument` if it is unreadable. */
export function declaredBy(group: ManifestGroup, textOf: TextOf): readonly ObjectName[] {
  if (group.metadata.phase !== "running") return [];
  const names = parsed.get(group.spec) ?? parseManifests(textOf(group))
    .map(({ group, kind, namespace, name }) => ({ group, kind, namespace, name }));
  parsed.set(group.spec, names);
  return names;
}

/** The possible keys of an object, since only the cluster knows whether its kind is namespaced. */
export function keysOf(name: ObjectName): string[] {
  return [name.namespace || "default", ""].map((namespace) => objectKey({ ...name, namespace }));
}

function namespaceKey(name: string): string {
  return objectKey({ group: "", kind: "Namespace", namespace: "", name });
}

/** The keys of the objects that groups declare, and of their namespaces. */
export function keysWantedBy(groups: readonly ManifestGroup[], textOf: TextOf): Set<string> {
  return new Set(
    groups.flatMap((group) => declaredBy(group, textOf))
      .flatMap((each) => [...keysOf(each), namespaceKey(each.namespace)]),
  );
}

/** Names objects for a message. */
export function listObjects(objects: readonly ObjectName[]): string {
  return listedNames(objects.map(formatObjectName), MAX_NAMED);
}

/**
 * Compares a changed or deleted group with the objects that its status lists.
 *
 * @param groups All groups of the cluster. An object that moves to another group stays.
 */
export function findPruning(
  group: ManifestGroup,
  status: Resource<typeof KubernetesManifestGroupStatus> | undefined,
  groups: readonly ManifestGroup[],
  textOf: TextOf,
): Pruning {
  if (group.spec.mode === Mode.ONE_TIME || isDryRun(group)) return NOTHING;
  const present = status?.spec.objects.filter(({ state }) => state !== "pending") ?? [];
  const all = [group, ...groups.filter(({ metadata }) => metadata.id !== group.metadata.id)];
  try {
    const own = keysWantedBy([group], textOf);
    if (present.every((each) => own.has(objectKey(each)))) return NOTHING;
    const wanted = keysWantedBy(all, textOf);
    const leftovers = present.filter((each) => !wanted.has(objectKey(each)));
    const kept = leftovers.filter(({ isKept }) => isKept);
    const needed = new Set(
      [...UNDELETABLE_NAMESPACES, ...kept.map(({ namespace }) => namespace)].map(namespaceKey),
    );
    const objects = leftovers.filter((each) => !each.isKept && !needed.has(objectKey(each)));
    const name = withoutPosition(group.metadata.id);
    // A template renumbers a group by creating it under a new ID and deleting the old one.
    const next = all.find(({ metadata }) =>
      metadata.phase === "running" && withoutPosition(metadata.id) === name
    );
    const declared = next && declaredBy(next, textOf);
    return { objects, kept, risks: risksOf(name, objects, present.length, declared) };
  } catch (error) {
    // A sync deletes nothing while a group is unreadable.
    if (codeOf(error) === "invalidArgument") return NOTHING;
    throw error;
  }
}

/** @param declared The new objects of the group; `undefined` if the group is deleted. */
function risksOf(
  name: string,
  objects: readonly ObjectName[],
  count: number,
  declared: readonly ObjectName[] | undefined,
): Risk[] {
  const withData = objects.filter(holdsData);
  // Deleting a group asks for the loss of its objects, and renaming its only object loses little.
  const isEverything = declared !== undefined && objects.length > 0 &&
    (declared.length === 0 || objects.length === count && count > 1);
  if (withData.length === 0 && !isEverything) return [];
  const subject = `manifest group ${name.replace(/^\*-/, "")}`;
  const others = objects.filter((each) => !withData.includes(each));
  return [{
    reason: RiskReason.ManifestDataLoss(
      isEverything
        ? `${subject} would delete all its objects: ${listObjects([...withData, ...others])}`
        : `${subject} would delete ${listObjects(withData)}, with the data in it`,
    ),
    advice: declared === undefined
      ? "to keep the objects, move them to another group"
      : "to keep the objects, add them again or move them to another group",
    isCertain: false,
    // The list of pruned objects shrinks during the change, so it cannot identify the change.
    change: createHash("sha256").update(JSON.stringify([name, declared?.map(objectKey).sort()]))
      .digest("hex"),
  }];
}

/** The input of a Cluster for the risks of its groups that are not synced yet. */
export function pendingPruningRisks(textOf: TextOf) {
  return derived({
    groups: many(KubernetesManifestGroup, LABEL_CLUSTER),
    statuses: many(KubernetesManifestGroupStatus, LABEL_CLUSTER),
  }, ({ groups, statuses }): LocatedRisk[] =>
    groups.flatMap((group) => {
      const status = statuses.find(({ metadata }) => metadata.id === group.metadata.id);
      return findPruning(group, status, groups, textOf).risks.map((risk) => ({
        risk,
        machines: [],
      }));
    }));
}
