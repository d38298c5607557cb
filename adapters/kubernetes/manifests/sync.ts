// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies a set of manifests to a cluster and prunes removed objects, or computes the changes in a
 * dry run.
 *
 * An object is added to the inventory before it is applied, and removed from it after its deletion.
 * Only objects that this inventory owns are pruned, and only after all others were applied. Every
 * caller has the same policy, {@linkcode whyKept}. A kept object is reported and leaves the inventory.
 * An object that another tool has taken over is released: it is neither applied nor pruned.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import {
  formatObjectName,
  hasKeepPolicy,
  holdsData,
  type KEPT_FOR,
  type Manifest,
  objectKey,
  UNDELETABLE_NAMESPACES,
} from "../../../lib/lang/yaml/manifests.ts";
import { asText, asTree, asTrees, type Tree, valueAt } from "../objects.ts";
import {
  OWN_INVENTORY,
  OWNER,
  ownerOf,
  parseObjectKey,
  readInventory,
  writeInventory,
} from "./inventory.ts";
import type { ApplyOptions, ObjectClient, ObjectRef } from "./object_client.ts";
import { objectForDiff } from "./diff_object.ts";
import {
  type Applier,
  findOtherManager,
  isManagedElsewhere,
  withoutDeploymentTools,
} from "./field_managers.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";

/** How a set is applied. */
export interface SyncOptions extends ApplyOptions, Applier {
  /** The name of the inventory. */
  readonly inventory: string;
  /** Which existing objects are adopted although this inventory does not own them. */
  readonly adopts: "none" | "unowned" | "all";
  /** How objects that were removed from the set are handled. `release` only stops tracking them. */
  readonly leftovers: "delete" | "keep" | "release";
  /**
   * Objects that count as leftovers if the set lacks them and no other inventory owns them. One
   * without an owner is kept if another field manager has written it.
   */
  readonly unlisted?: readonly ObjectRef[];
  /** Whether the user has agreed to lose the data of a leftover. By default, nobody has. */
  readonly mayLoseData?: (ref: ObjectRef) => boolean;
  /** Whether the user has agreed to take an object back from another tool. By default, nobody has. */
  readonly mayOverwrite?: (ref: ObjectRef) => boolean;
  /** Only creates missing objects. Updates nothing and adds nothing to the inventory. */
  readonly onlyCreates?: boolean;
  /** Whether another set contains the object, in which case it is released instead of deleted. */
  readonly isWantedElsewhere?: (ref: ObjectRef) => boolean;
  /** Whether a leftover may be deleted now. If not, it is only reported as `deleting`. */
  readonly mayDelete?: (ref: ObjectRef) => boolean;
  /** Whether an object is only listed in the inventory, and neither applied nor reported. */
  readonly skips?: (manifest: Manifest) => boolean;
}

/** The actual or predicted result for one object. */
export interface ObjectOutcome {
  readonly ref: ObjectRef;
  /** `deleting` means that the object still exists. */
  readonly change: "none" | "applied" | "deleting" | "deleted";
  /** `before` and `after` contain no Secret values. */
  readonly before?: Tree | undefined;
  readonly after?: Tree;
  readonly error?: string;
  /** Why a leftover is not deleted. Its change is `none`. */
  readonly keptFor?: keyof typeof KEPT_FOR;
  /** The field manager to which an object of the set is released. Its change is `none`. */
  readonly managedBy?: string;
  /** The state of a Helm hook that is due. */
  readonly hook?: "pending" | "running" | "failed";
  /** The rest of the set waits for this object, and has no outcome. */
  readonly holdsSet?: boolean;
}

/**
 * Dependencies come first. Webhooks come last, because they could block the objects that serve
 * them.
 */
function rankOf({ kind }: ObjectRef): number {
  if (/^(?:CustomResourceDefinition|Namespace|ClusterRole|\w+Class)$/.test(kind)) return 0;
  if (/^(?:ConfigMap|Secret|ServiceAccount|Role)$/.test(kind)) return 1;
  return kind.endsWith("WebhookConfiguration") ? 3 : 2;
}

/** Runs one sync. A rejected object does not stop the others. Throws if the API is unreachable. */
export async function* syncManifests(
  client: ObjectClient,
  manifests: readonly Manifest[],
  options: SyncOptions,
): AsyncGenerator<ObjectOutcome> {
  const { inventory, isDryRun, onlyCreates, fieldManager } = options;
  const wanted = await withEffectiveNamespaces(client, manifests);
  wanted.sort((a, b) => rankOf(a) - rankOf(b));
  const keys = new Set(onlyCreates ? [] : wanted.map(objectKey));
  const listed = await readInventory(client, inventory);
  const all = listed.union(keys);
  if (!isDryRun && all.size > listed.size) {
    await writeInventory(client, inventory, all, fieldManager);
  }
  let isWhole = true;
  for (const manifest of wanted) {
    if (options.skips?.(manifest)) continue;
    const outcome = await applyOne(client, manifest, wanted, options).catch((error) =>
      failed(client, { ref: manifest, change: "applied" }, error)
    );
    isWhole &&= outcome.error === undefined;
    yield outcome;
  }
  if (options.leftovers === "keep") return;
  const known = listed.union(new Set(options.unlisted?.map(objectKey)));
  const leftovers = [...known.difference(keys)].flatMap((key) => parseObjectKey(key) ?? [])
    .filter((ref) => options.leftovers === "delete" && !options.isWantedElsewhere?.(ref))
    .sort((a, b) => rankOf(b) - rankOf(a));
  const staying: ObjectRef[] = [...wanted];
  for (const ref of leftovers) {
    const outcome = await pruneOne(client, ref, staying, {
      ...options,
      isDryRun: isDryRun || !isWhole || options.mayDelete?.(ref) === false,
    }).catch((error) => failed(client, { ref, change: "deleting" }, error));
    if (outcome?.change === "deleting" && listed.has(objectKey(ref))) keys.add(objectKey(ref));
    if (outcome?.keptFor !== undefined) staying.push(ref);
    if (outcome !== undefined) yield outcome;
  }
  if (!isDryRun && keys.size < all.size) {
    await writeInventory(client, inventory, keys, fieldManager);
  }
}

/** Adds an object's error to its outcome. Rethrows an error that concerns the whole sync. */
export function failed(
  client: ObjectClient,
  outcome: ObjectOutcome,
  error: unknown,
): ObjectOutcome {
  if (client.isCutOff || !(error instanceof CodedError)) throw error;
  return { ...outcome, error: formatError(error) };
}

/** Adds the effective namespace; with two inventory keys an object would prune itself. */
export async function withEffectiveNamespaces(
  client: ObjectClient,
  all: readonly Manifest[],
): Promise<Manifest[]> {
  const result: Manifest[] = [];
  for (const manifest of all) {
    const isNamespaced = await client.isNamespaced(manifest).catch((error) => {
      // An aggregated API is unavailable until its own manifests are applied.
      if (client.isCutOff) throw error;
    }) ?? valueAt(definitionOf(manifest, all)?.object, "spec", "scope") !== "Cluster";
    result.push({ ...manifest, namespace: isNamespaced ? manifest.namespace || "default" : "" });
  }
  return result;
}

function definitionOf({ group, kind }: ObjectRef, all: readonly Manifest[]): Manifest | undefined {
  return all.find(({ object }) =>
    object.kind === "CustomResourceDefinition" && valueAt(object, "spec", "group") === group &&
    valueAt(object, "spec", "names", "kind") === kind
  );
}

/** Applies one object of the set `all`. Throws if the object is refused. */
export async function applyOne(
  client: ObjectClient,
  ref: Manifest,
  all: readonly Manifest[],
  options: SyncOptions,
): Promise<ObjectOutcome> {
  const live = await client.find(ref);
  if (live !== undefined && options.onlyCreates) return { ref, change: "none" };
  const managedBy = live && findOtherManager(live, ref.object, options);
  if (managedBy !== undefined && !options.mayOverwrite?.(ref)) {
    return { ref, change: "none", managedBy };
  }
  if (live !== undefined) await checkOwner(client, ref, live, options);
  const metadata = asTree(ref.object.metadata);
  const annotations = {
    ...asTree(metadata.annotations),
    ...(options.onlyCreates ? {} : { [OWNER]: options.inventory }),
  };
  const object = {
    ...ref.object,
    metadata: { ...metadata, namespace: ref.namespace || undefined, annotations },
  };
  const result = await client.apply(ref, object, options).catch((error) => {
    // A dry run does not create the namespace or the CRD that the same set defines.
    const isPrepared = definitionOf(ref, all) !== undefined ||
      all.some(({ kind, name }) => kind === "Namespace" && name === ref.namespace);
    if (options.isDryRun && isPrepared && codeOf(error) === "notFound") return object;
    throw error;
  });
  if (managedBy !== undefined && !options.isDryRun) await takeBack(client, ref, options);
  const [before, after] = [live && objectForDiff(live), objectForDiff(result, live)];
  return { ref, change: isDeepStrictEqual(before, after) ? "none" : "applied", before, after };
}

/** A forced apply leaves equal fields with their managers, so the next sync would release again. */
async function takeBack(client: ObjectClient, ref: ObjectRef, options: SyncOptions): Promise<void> {
  // The workload's controller writes its status at the same time.
  await retryOnConflict(async () => {
    const object = withoutDeploymentTools(await client.find(ref) ?? {});
    if (object !== undefined) await client.replace(ref, object, options.fieldManager);
  });
}

/** Throws `conflict` unless the set may change an existing object. */
export async function checkOwner(
  client: ObjectClient,
  ref: ObjectRef,
  live: Tree,
  { inventory, adopts }: SyncOptions,
): Promise<void> {
  const refuse = (reason: string): never => {
    throw new CodedError("conflict", `Cannot apply ${formatObjectName(ref)}: ${reason}`);
  };
  if (valueAt(live, "metadata", "deletionTimestamp")) refuse("it is still being deleted");
  const owner = ownerOf(live);
  if (owner === inventory || adopts === "all") return;
  const isFree = owner === "" ||
    owner.startsWith(OWN_INVENTORY) && !(await readInventory(client, owner)).has(objectKey(ref));
  if (!isFree) {
    refuse(
      `it belongs to the inventory ${
        JSON.stringify(owner.slice(0, 253))
      }; remove it from that inventory first`,
    );
  }
  if (adopts === "none") {
    refuse("it belongs to no inventory, and the inventory policy does not allow adopting it");
  }
}

/** The pruning policy. */
function whyKept(
  leftover: Manifest,
  staying: readonly ObjectRef[],
  options: SyncOptions,
): ObjectOutcome["keptFor"] {
  const { mayLoseData, fieldManager } = options;
  if (hasKeepPolicy(leftover.object)) return "helm";
  // A user may have replaced the object with one of the same name.
  const isForeign = ownerOf(leftover.object) === "" &&
    asTrees(valueAt(leftover.object, "metadata", "managedFields")).some((
      { manager, subresource },
    ) => manager !== fieldManager && asText(subresource) !== "status");
  if (isForeign || isManagedElsewhere(leftover.object, options)) return "foreign";
  // Deleting a namespace or a CRD also deletes all objects in it.
  const isNeeded = leftover.kind === "Namespace"
    ? UNDELETABLE_NAMESPACES.includes(leftover.name) ||
      staying.some(({ namespace }) => namespace === leftover.name)
    : staying.some((each) => definitionOf(each, [leftover]));
  if (isNeeded) return "inUse";
  return holdsData(leftover) && !mayLoseData?.(leftover) ? "data" : undefined;
}

async function pruneOne(
  client: ObjectClient,
  ref: ObjectRef,
  staying: readonly ObjectRef[],
  options: SyncOptions,
): Promise<ObjectOutcome | undefined> {
  const { inventory, isDryRun } = options;
  const live = await client.find(ref);
  const isUnlisted = options.unlisted?.some((each) => objectKey(each) === objectKey(ref));
  const owners = isUnlisted ? [inventory, ""] : [inventory];
  if (live === undefined || !owners.includes(ownerOf(live))) return undefined;
  // A key that was written before the kind was known may wrongly include a namespace.
  if ((valueAt(live, "metadata", "namespace") ?? "") !== ref.namespace) return undefined;
  const keptFor = whyKept({ version: "", ...ref, object: live }, staying, options);
  if (keptFor !== undefined) return { ref, change: "none", keptFor };
  const before = objectForDiff(live);
  if (isDryRun) return { ref, change: "deleting", before };
  if (!valueAt(live, "metadata", "deletionTimestamp")) await client.remove(ref, live);
  return { ref, change: await client.find(ref) === undefined ? "deleted" : "deleting", before };
}
