// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the writes that make a cluster match its template. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { isSameBytes } from "../../lib/base/bytes.ts";
import type { Metadata, Ref } from "../../lib/cosi/resource.ts";
import { Cluster } from "../cluster/cluster.ts";
import { ClusterTemplateRecord } from "../cluster/handover.ts";
import { MachineSet, MachineSetNode } from "../cluster/machine_set.ts";
import { isControlPlane } from "../cluster/machine_set_rules.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { ANNOTATION_FROM_TEMPLATE, LABEL_CLUSTER, LABEL_MACHINE_SET } from "../labels.ts";
import { MachineInstallDiskConfig } from "../machine/installation.ts";
import { ExtensionsConfiguration } from "../talos/extensions.ts";
import { asInCluster } from "./equivalence.ts";
import {
  type Existing,
  keyOf,
  MACHINE_TYPES,
  machineOfPatch,
  ofType,
  type StoredResource,
  TEMPLATE_TYPES,
  typeOf,
} from "./existing.ts";
import { type Fault, faultError } from "./faults.ts";
import { extensionsIdOf, targetOf, withoutWeight } from "./ids.ts";
import type { RenderedTemplate } from "./load.ts";
import { mergeMetadata, pick, updateOf } from "./merge.ts";
import { withStoredPatchIds } from "./patch_ids.ts";
import {
  entriesOf,
  isHandMade,
  recordDraft,
  type RecordEntry,
  recordOf,
  storedRecord,
  type TemplateRecord,
} from "./record.ts";
import type { RenderedResource } from "./render.ts";
import { deferredSecretDeletions, secretDeletions, secretWrites } from "./secret_changes.ts";
import { type DeferredChange, deletionOf, type TemplateChange } from "./template_change.ts";
import { type Moves, rankOf } from "./sync_order.ts";
import { isRemovalCancelable, withoutRemoval } from "../cluster/node_removal.ts";
import { ClusterConfigVersionContract } from "../cluster/contract.ts";
import { KubernetesManifestGroup, withoutPosition } from "../kubernetes/manifests.ts";

/** A machine that a sync removes from its set, which wipes it. */
export interface Wipe {
  readonly machine: string;
  readonly set: string;
  /** The set that the machine joins afterward. */
  readonly movesTo: string | undefined;
}

/** The result of comparing a template with the server. */
export interface ChangeSet {
  readonly cluster: string;
  /** The resources of the template, with the IDs that they have in this cluster. */
  readonly resources: readonly RenderedResource[];
  /** In the order in which they must be written. */
  readonly changes: readonly TemplateChange[];
  /** Whether the cluster matches the template. The record and the secrets may still need a write. */
  readonly isInSync: boolean;
  /** Does not include the machines that leave because a class-based set shrinks. */
  readonly wipes: readonly Wipe[];
  /** The hand-made resources that the sync leaves alone. */
  readonly kept: readonly Ref[];
  /** The changes that cannot be written yet. */
  readonly deferred: readonly DeferredChange[];
  /** The resources that must be gone before all of those can be written. */
  readonly waitsFor: readonly Metadata[];
}

/** Options of a sync. */
export interface SyncOptions {
  /** Also deletes hand-made patches, extensions, manifests and health checks, as `omnictl` does. */
  readonly prune?: boolean | undefined;
  /** As a git source does, keeps the patch releases of a channel only if the template asks for it. */
  readonly pinsVersions?: boolean;
}

function isRunning({ phase }: Metadata): boolean {
  return phase === "running";
}

function isOfMachine({ type }: Ref): boolean {
  return MACHINE_TYPES.some((each) => each.type === type);
}

function setKeyOf({ labels }: Metadata): string {
  return keyOf({ type: MachineSet.type, id: labels[LABEL_MACHINE_SET] ?? "" });
}

/** Identifies a patch or a manifest at any position of its list. */
function unpositionedKeyOf({ type, id }: Ref): string {
  return keyOf({ type, id: withoutWeight(id) });
}

/** Hands a machine's resource back to its users. Deleting it would reinstall the machine. */
function releaseOf({ metadata, protoSpec }: StoredResource): TemplateChange[] {
  if (!(ANNOTATION_FROM_TEMPLATE in metadata.annotations) || !isRunning(metadata)) return [];
  const annotations = pick(metadata.annotations, (key) => key !== ANNOTATION_FROM_TEMPLATE);
  const resource = { metadata: { ...metadata, annotations }, protoSpec, yamlSpec: "" };
  return [{ verb: "update", resource }];
}

class Comparison {
  readonly changes: TemplateChange[] = [];
  readonly wipes: Wipe[] = [];
  readonly moved: Moves = { machines: new Set(), sets: new Set(), oldSets: new Set() };
  readonly kept: Ref[] = [];
  readonly deferred: DeferredChange[] = [];
  readonly faults: Fault[] = [];
  /** The entries of resources whose deletion is postponed. */
  readonly postponed: RecordEntry[] = [];
  readonly record: TemplateRecord;
  readonly #cluster: string;
  readonly #existing: Existing;
  readonly #wanted: ReadonlyMap<string, RenderedResource>;
  /** The sets and nodes that are being deleted or will be, by ID. */
  readonly #leaving = new Map<string, Metadata>();
  /** The resources that the template no longer has at their position. */
  readonly #renumbered: ReadonlyMap<string, Metadata>;

  constructor({ cluster, resources }: RenderedTemplate, existing: Existing) {
    this.#cluster = cluster;
    this.#existing = existing;
    this.#wanted = new Map(resources.map((each) => [keyOf(each.metadata), each]));
    this.record = storedRecord(existing);
    this.#renumbered = new Map(
      [...existing.values()].map(({ metadata }) => metadata)
        .filter(({ type }) => type === ConfigPatch.type || type === KubernetesManifestGroup.type)
        .filter((each) => !isHandMade(each, this.record) && !this.#wanted.has(keyOf(each)))
        .filter(({ id }) => withoutWeight(id) !== id)
        .map((metadata) => [unpositionedKeyOf(metadata), metadata]),
    );
  }

  #isOwn({ type, labels }: Metadata): boolean {
    return type === Cluster.type || type === ClusterConfigVersionContract.type ||
      labels[LABEL_CLUSTER] === this.#cluster;
  }

  #delete(metadata: Metadata): void {
    this.changes.push(deletionOf(metadata));
  }

  /** A worker changes its set in place, unless either set is being deleted already. */
  #moves(node: Metadata, listedIn: string): boolean {
    const sets = [node.labels[LABEL_MACHINE_SET], listedIn];
    const isWorker = [node, this.#wanted.get(keyOf(node))?.metadata].every((each) =>
      each && !isControlPlane(each)
    );
    return isWorker && sets[0] !== sets[1] && isRunning(node) && sets.every((id = "") => {
      const stored = this.#existing.get(keyOf({ type: MachineSet.type, id }));
      return stored === undefined || isRunning(stored.metadata);
    });
  }

  /** Deletes the sets and nodes that the template does not have, and the nodes that cannot move. */
  removeMembers(): void {
    for (const { metadata } of ofType(this.#existing, MachineSet)) {
      if (!this.#isOwn(metadata)) continue;
      if (isRunning(metadata) && this.#wanted.has(keyOf(metadata))) continue;
      this.#leaving.set(metadata.id, metadata);
      if (isRunning(metadata)) this.#delete(metadata);
    }
    for (const { metadata } of ofType(this.#existing, MachineSetNode)) {
      if (!this.#isOwn(metadata)) continue;
      const set = metadata.labels[LABEL_MACHINE_SET] ?? "";
      const listedIn = this.#wanted.get(keyOf(metadata))?.metadata.labels[LABEL_MACHINE_SET];
      const wantedSet = this.#wanted.get(setKeyOf(metadata))?.protoSpec;
      // A set with a class keeps the machines that it has, and chooses the machines that leave.
      const hasClass = wantedSet && fromBinary(MachineSet.schema, wantedSet).machineAllocation;
      const stays = listedIn === undefined ? Boolean(hasClass) : listedIn === set;
      const leavingSet = this.#leaving.get(set);
      if (listedIn !== undefined && this.#moves(metadata, listedIn)) {
        this.moved.machines.add(metadata.id);
        this.moved.sets.add(listedIn);
        this.moved.oldSets.add(set);
        continue;
      }
      const isKept = listedIn === set && isRemovalCancelable(metadata);
      if ((stays && isRunning(metadata) || isKept) && leavingSet === undefined) continue;
      this.#leaving.set(metadata.id, metadata);
      if (!isRunning(metadata) || leavingSet !== undefined && !isRunning(leavingSet)) continue;
      this.wipes.push({ machine: metadata.id, set, movesTo: listedIn });
      // The server deletes the nodes of a deleted set.
      if (leavingSet === undefined) this.#delete(metadata);
    }
  }

  #conflictOf(stored: Metadata): string | undefined {
    if (stored.type === Cluster.type && !isRunning(stored)) {
      return "is being deleted; sync the template again when it is gone";
    }
    if (!isRunning(stored) || isOfMachine(stored)) return undefined;
    if (!this.#isOwn(stored)) {
      const other = stored.labels[LABEL_CLUSTER];
      return other === undefined
        ? "already exists outside the cluster"
        : `already belongs to cluster "${other}"`;
    }
    return stored.owner === "" ? undefined : `is managed by ${stored.owner}`;
  }

  /** The resources that must be gone before a wanted resource can be created. */
  #blockersOf(wanted: Metadata, stored: Metadata | undefined): Metadata[] {
    const isKept = stored && isRemovalCancelable(stored) && this.#isOwn(stored) &&
      !this.#leaving.has(stored.id);
    const itself = stored !== undefined && !isRunning(stored) && !isKept ? stored : undefined;
    if (wanted.type !== MachineSetNode.type) return itself ? [itself] : [];
    const set = this.#leaving.get(wanted.labels[LABEL_MACHINE_SET] ?? "");
    return [itself ?? this.#leaving.get(wanted.id), set].flatMap((each) => each ?? []);
  }

  write(wanted: RenderedResource, { pinsVersions = false }: SyncOptions): void {
    const { metadata, protoSpec, source } = wanted;
    const stored = asInCluster(this.#existing.get(keyOf(metadata)), metadata);
    const conflict = stored && this.#conflictOf(stored.metadata);
    const after = this.#blockersOf(metadata, stored?.metadata);
    if (conflict !== undefined) {
      const name = `${typeOf(metadata).display.displayType} "${metadata.id}"`;
      this.faults.push({ ...source, message: `${name} ${conflict}` });
    } else if (after.length > 0) {
      const resource = { metadata, protoSpec, yamlSpec: "" };
      this.deferred.push({ verb: "create", resource, source, after });
    } else if (stored !== undefined) {
      const kept = isRunning(stored.metadata)
        ? undefined
        : { ...stored, metadata: withoutRemoval(stored.metadata) };
      const resource = updateOf(wanted, kept ?? stored, this.record, pinsVersions) ?? kept;
      if (resource !== undefined) this.changes.push({ verb: "update", resource, source });
    } else {
      // For example, a patch that a user disabled stays disabled at its new position.
      const before = this.#renumbered.get(unpositionedKeyOf(metadata));
      const merged = { ...metadata, ...before && mergeMetadata(wanted, before, this.record) };
      const resource = { metadata: merged, protoSpec, yamlSpec: "" };
      this.changes.push({ verb: "create", resource, source });
    }
  }

  /** The server takes the removal of all listed control planes for the deletion of the cluster. */
  checkControlPlane(): void {
    const planes = [...this.#wanted.values()].filter(({ metadata }) => isControlPlane(metadata));
    const set = planes.find(({ metadata }) => metadata.type === MachineSet.type);
    if (set === undefined || fromBinary(MachineSet.schema, set.protoSpec).machineAllocation) return;
    const leaving = new Set(this.deferred.flatMap(({ after }) => after.map(keyOf)));
    const hasMachine = planes.some(({ metadata }) =>
      metadata.type === MachineSetNode.type && !leaving.has(keyOf(metadata))
    );
    if (hasMachine || this.wipes.every((wipe) => wipe.set !== set.metadata.id)) return;
    const message = "the control plane would lose all its machines, and etcd with them; " +
      "keep one of them, or list a free machine";
    this.faults.push({ ...set.source, message });
  }

  /**
   * Whether this sync writes a list that has all extensions of a hand-made list of its scope, as
   * after an export. Lists add up, so the hand-made one would undo a later removal from the template.
   */
  #takesOver({ metadata, protoSpec }: StoredResource): boolean {
    const { type, schema } = ExtensionsConfiguration;
    if (metadata.type !== type) return false;
    const key = keyOf({ type, id: extensionsIdOf(metadata.labels) });
    const written = this.changes.find(({ verb, resource }) =>
      verb !== "delete" && keyOf(resource.metadata) === key
    );
    if (written === undefined) return false;
    const wanted = fromBinary(schema, written.resource.protoSpec).extensions;
    return fromBinary(schema, protoSpec).extensions.every((name) => wanted.includes(name));
  }

  /** Whether this sync creates a manifest that `omnictl` 1.15 has stored without its position. */
  #renames({ type, id }: Metadata): boolean {
    return type === KubernetesManifestGroup.type &&
      this.changes.some(({ verb, resource: { metadata } }) =>
        verb === "create" && metadata.type === type && withoutPosition(metadata.id) === id
      );
  }

  /** Deletes, releases or keeps a resource that is not a set or a node. */
  removeUnwanted(stored: StoredResource, { prune }: SyncOptions): void {
    const { metadata } = stored;
    const { type, id, owner } = metadata;
    const isHandled = [MachineSet, MachineSetNode, ClusterTemplateRecord].some((each) =>
      each.type === type
    );
    if (isHandled || this.#wanted.has(keyOf(metadata)) || owner !== "" || !isRunning(metadata)) {
      return;
    }
    if (isOfMachine(metadata)) {
      const release = releaseOf(stored);
      const isDeleted = type === MachineInstallDiskConfig.type && !this.#leaving.has(id);
      if (isDeleted && release.length > 0) this.#delete(metadata);
      else this.changes.push(...release);
      return;
    }
    if (
      !prune && isHandMade(metadata, this.record) && !this.#takesOver(stored) &&
      !this.#renames(metadata)
    ) {
      return void this.kept.push(metadata);
    }
    // A machine keeps its configuration until it has left, or it might reboot before its wipe.
    const scope = machineOfPatch(metadata) ?? targetOf(metadata.labels);
    const target = this.#leaving.get(scope);
    if (target === undefined || scope === this.#cluster) return this.#delete(metadata);
    this.deferred.push({ ...deletionOf(metadata), after: [target] });
    const entry = this.record.get(keyOf(metadata));
    if (entry !== undefined) this.postponed.push(entry);
  }
}

/** The write that replaces one record by another, if they differ. */
function recordChange(
  cluster: string,
  from: TemplateRecord,
  to: TemplateRecord,
): TemplateChange[] {
  const resource = recordDraft(cluster, to);
  if (isSameBytes(recordDraft(cluster, from).protoSpec, resource.protoSpec)) return [];
  return [{ verb: to.size === 0 ? "delete" : from.size === 0 ? "create" : "update", resource }];
}

/**
 * Compares a template with the resources that `readExisting()` returned for it.
 *
 * @throws CodedError `invalidArgument` with faults if a resource belongs to another cluster, or
 * if no control plane would remain.
 */
export function planSync(
  template: RenderedTemplate,
  existing: Existing,
  options: SyncOptions = {},
): ChangeSet {
  const { cluster } = template;
  const resources = withStoredPatchIds(cluster, template.resources, existing);
  const comparison = new Comparison({ ...template, resources }, existing);
  comparison.removeMembers();
  for (const resource of resources) comparison.write(resource, options);
  comparison.checkControlPlane();
  for (const stored of existing.values()) comparison.removeUnwanted(stored, options);
  const { changes, wipes, kept, deferred, faults, record, postponed, moved } = comparison;
  if (faults.length > 0) throw faultError(faults);
  // New entries are written first and old ones dropped last, so an interrupted sync loses none.
  const final = recordOf([...entriesOf(resources), ...postponed]);
  const during = recordOf([...record.values(), ...final.values()]);
  // The changes of one machine are adjacent, in case a store has to split the commit.
  const targets = ({ resource }: TemplateChange) => targetOf(resource.metadata.labels);
  const sorted = [...changes, ...recordChange(cluster, record, during)].sort((a, b) =>
    rankOf(a, moved) - rankOf(b, moved) ||
    Number(targets(a) > targets(b)) - Number(targets(a) < targets(b))
  );
  // Secrets are next to the patches, so that the server commits their new values together.
  const patchRank = TEMPLATE_TYPES.indexOf(ConfigPatch);
  const waitsFor = new Map(deferred.flatMap(({ after }) => after).map((one) => [keyOf(one), one]));
  return {
    cluster,
    resources,
    changes: [
      ...sorted.filter((change) => rankOf(change, moved) < patchRank),
      ...secretWrites(template),
      ...sorted.filter((change) => rankOf(change, moved) >= patchRank),
      ...secretDeletions(cluster, existing, changes),
      ...recordChange(cluster, during, final),
    ],
    isInSync: changes.length === 0 && waitsFor.size === 0,
    wipes,
    kept,
    deferred: [...deferred, ...deferredSecretDeletions(cluster, existing, changes, deferred)],
    waitsFor: [...waitsFor.values()],
  };
}

/** The writes that delete a template's cluster. The server deletes the cluster's other resources. */
export function planDeletion(existing: Existing): readonly TemplateChange[] {
  const all = [...existing.values()];
  return [
    ...all.filter(({ metadata }) => isOfMachine(metadata)).flatMap(releaseOf),
    ...all.filter(({ metadata }) => metadata.type === Cluster.type)
      .map((resource) => ({ verb: "delete" as const, resource })),
  ];
}
