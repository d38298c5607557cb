// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the writes that make the server match the definitions of a git source. @module */

import type { Risk } from "../../../proto/gen/batuta/risk_pb.ts";
import { fromBinary, type Message } from "@bufbuild/protobuf";
import type { Reason } from "../../../lib/base/reason.ts";
import { type Metadata, type Ref, refOf } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import {
  draftOf,
  hasContent,
  listResources,
  peekResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { ANNOTATION_MANAGED_BY_GITOPS, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import {
  managerNameOf,
  managerOf,
  withoutManager,
} from "../../../resources/git_sources/managed.ts";
import { NotificationSilence } from "../../../resources/notifications/notifications.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import type { Decompress } from "../../../resources/yaml_spec.ts";
import { planDeletion, planSync } from "../../../resources/templates/change_set.ts";
import type {
  DeferredChange,
  TemplateChange,
} from "../../../resources/templates/template_change.ts";
import {
  type Existing,
  keyOf,
  readExisting,
  type ResourceReader,
} from "../../../resources/templates/existing.ts";
import { faultsOf } from "../../../resources/templates/faults.ts";
import type { RenderedTemplate } from "../../../resources/templates/load.ts";
import { isOfSecret } from "../../../resources/templates/secret_changes.ts";
import type { GitHandChange } from "../../../proto/gen/batuta/git_source_pb.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import type { Definition } from "./definitions.ts";
import { findHandChange, sizesOf } from "./hand_changes.ts";
import {
  describeManaged,
  type FileError,
  findConflicts,
  findRemoved,
  type Managed,
  refOfManaged,
} from "./ownership.ts";

/** Read access to the resources of users. */
export type StoredResources = StateView & ResourceReader;

/** Why the changes of a cluster or a single resource are not applied. */
export interface Hold {
  readonly reason: Reason;
  readonly errors?: readonly FileError[];
  readonly destructive?: readonly string[];
  /** The machines that the destructive effects wipe, and whether they delete anything else. */
  readonly wipedMachines?: readonly string[];
  readonly deletesData?: boolean;
  readonly confirmation?: string;
  /** The risks that need an acknowledgement. */
  readonly risks?: readonly Risk[];
}

/** The changes of one cluster or single resource, which are applied or held back together. */
export interface Difference extends Managed {
  /** In the order in which they are written. */
  readonly changes: readonly TemplateChange[];
  /** The commit no longer defines the resource. */
  readonly isRemoved?: boolean;
  /** Why the removal may be a mistake. It then always needs a confirmation. */
  readonly doubt?: string | undefined;
  /** The growth by hand that the changes take back. Its wipes always need a confirmation. */
  readonly handChange?: GitHandChange | undefined;
  /** The sizes of the template's sets that have a class. */
  readonly sizes?: Readonly<Record<string, number>>;
  /** The source derives the resource from others. No file defines it, and no inventory lists it. */
  readonly isGenerated?: boolean;
  /** Its patches have waited for their turn in a staged upgrade, so they are no drift. */
  readonly isStaged?: boolean;
  /** A resource that must be gone before the remaining changes can be computed. */
  readonly waitsFor?: Ref | undefined;
  /** The changes that a later sync makes then. */
  readonly deferred?: readonly DeferredChange[];
  readonly hold?: Hold | undefined;
}

/** The hold of a resource with invalid or forbidden changes. */
export function refusalOf(managed: Managed, errors: readonly FileError[]): Hold {
  const reason = GitSourceReason.GitChangesRefused(
    describeManaged(managed),
    errors[0]?.message ?? "",
  );
  return { reason, errors };
}

function marked(draft: ResourceDraft, manager: string): ResourceDraft {
  const annotations = { ...draft.metadata.annotations, [ANNOTATION_MANAGED_BY_GITOPS]: manager };
  return { ...draft, metadata: { ...draft.metadata, annotations } };
}

/** A resource that a template hands back to its users is no longer managed by the source. */
function unmarked(change: TemplateChange): TemplateChange {
  const { resource } = change;
  return { ...change, resource: { ...resource, metadata: withoutManager(resource.metadata) } };
}

/**
 * Marks the resources after the comparison. The template's record then does not list the
 * annotation, so `ctl template diff` of the same file shows no difference.
 */
function markTemplate(
  { resources }: Pick<RenderedTemplate, "resources">,
  existing: Existing,
  changes: readonly TemplateChange[],
  manager: string,
): TemplateChange[] {
  const wanted = new Set(resources.map(({ metadata }) => keyOf(metadata)));
  const changed = new Set(changes.map(({ resource }) => keyOf(resource.metadata)));
  const adoptions = resources.flatMap(({ metadata, source }): TemplateChange[] => {
    const stored = existing.get(keyOf(metadata));
    if (stored?.metadata.phase !== "running" || changed.has(keyOf(metadata))) return [];
    if (managerOf(stored.metadata) === manager) return [];
    return [{ verb: "update", resource: marked(stored, manager), source }];
  });
  return [
    ...adoptions,
    ...changes.map((change) =>
      wanted.has(keyOf(change.resource.metadata))
        ? { ...change, resource: marked(change.resource, manager) }
        : unmarked(change)
    ),
  ];
}

/** A template writes all its secrets, because only the server can compare them. */
function isNeeded(state: StateView, change: TemplateChange): boolean {
  if (!isOfSecret(change)) return true;
  const { metadata, protoSpec } = change.resource;
  const stored = peekResource(state, ConfigSecret, metadata.id)?.spec.value;
  return stored !==
    (change.verb === "delete" ? undefined : fromBinary(ConfigSecret.schema, protoSpec).value);
}

/** The change that deletes a resource, if there is one. */
export function deletionOf(metadata: Metadata | undefined): TemplateChange[] {
  if (metadata === undefined) return [];
  return [{ verb: "delete", resource: { metadata, protoSpec: new Uint8Array(), yamlSpec: "" } }];
}

/** The sets that use a machine class, if all of them are deleted with their clusters. */
function findLeavingSets(
  state: StateView,
  { type, id }: Managed,
  removed: readonly Managed[],
): Ref[] {
  if (type !== MachineClass.type) return [];
  const sets = listResources(state, MachineSet).filter((set) => allocationOf(set)?.name === id)
    .map(({ metadata }) => metadata);
  const leaves = ({ labels }: Metadata): boolean => {
    const cluster = refOf(Cluster, labels[LABEL_CLUSTER] ?? "");
    return state.peek(cluster)?.metadata.phase !== "running" ||
      removed.some((each) => keyOf(each) === keyOf(cluster));
  };
  return sets.every(leaves) ? sets : [];
}

/** The account in `runAs` is the server's, and no difference. */
function compareResource(state: StateView, wanted: ResourceDraft, source: Definition): Difference {
  const stored = state.peek(wanted.metadata);
  const type = CATALOGUE.find(({ type }) => type === source.type);
  if (!stored || !type) {
    return { ...source, changes: [{ verb: "create", resource: wanted, source }] };
  }
  const { metadata } = stored;
  if (metadata.phase !== "running") return { ...source, changes: [], waitsFor: metadata };
  const { runAs }: Message & { runAs?: unknown } = stored.decode(type.schema);
  const spec = { ...fromBinary(type.schema, wanted.protoSpec), runAs };
  const resource = draftOf(type, metadata, { ...wanted.metadata, spec });
  const isSame = hasContent(type, stored, resource);
  return { ...source, changes: isSame ? [] : [{ verb: "update", resource, source }] };
}

/** A cluster needs its machine classes, and a silence its cluster and its target. */
function byDependency(a: Managed, b: Managed): number {
  const last: string[] = [Cluster.type, NotificationSilence.type];
  return last.indexOf(a.type) - last.indexOf(b.type);
}

/** A resource is written before those that use it, and deleted after them. */
export async function findDifferences(
  { state, decompress }: { readonly state: StoredResources; readonly decompress: Decompress },
  name: string,
  definitions: readonly Definition[],
  doubts?: ReadonlyMap<string, string>,
): Promise<Difference[]> {
  const manager = managerNameOf(name);
  const conflicts = findConflicts(state, name, definitions);
  const inventory = peekResource(state, GitSourceStatus, name)?.spec.inventory ?? [];
  const applied = new Map(inventory.map((each) => [keyOf(each), each.sizes]));
  const compare = async (definition: Definition): Promise<Difference> => {
    const message = conflicts.get(keyOf(definition));
    if (message !== undefined) {
      const reason = GitSourceReason.GitOwnershipConflict(message);
      return { ...definition, changes: [], hold: { reason, errors: [{ ...definition, message }] } };
    }
    if ("draft" in definition) {
      return compareResource(state, marked(definition.draft, manager), definition);
    }
    await longLoops.pause();
    const { template } = definition;
    const existing = await readExisting(state, template, decompress);
    try {
      const { resources, changes, deferred, waitsFor: [waitsFor] } = planSync(template, existing, {
        pinsVersions: true,
      });
      return {
        ...definition,
        changes: markTemplate(
          { resources },
          existing,
          changes.filter((each) => isNeeded(state, each)),
          manager,
        ),
        waitsFor,
        deferred,
        sizes: sizesOf(template),
        handChange: findHandChange(state, template, changes, applied.get(keyOf(definition)) ?? {}),
      };
    } catch (error) {
      if (faultsOf(error).length === 0) throw error;
      return { ...definition, changes: [], hold: refusalOf(definition, faultsOf(error)) };
    }
  };
  const found: Difference[] = [];
  for (const definition of definitions.toSorted(byDependency)) {
    found.push(await compare(definition));
  }
  const removed = findRemoved(state, name, definitions).sort((a, b) => byDependency(b, a));
  for (const managed of removed) {
    const [waitsFor] = findLeavingSets(state, managed, removed);
    const changes = managed.type === Cluster.type
      ? planDeletion(await readExisting(state, { cluster: managed.id }, decompress)).map(unmarked)
      : deletionOf(waitsFor ? undefined : state.peek(refOfManaged(managed))?.metadata);
    const doubt = doubts?.get(keyOf(managed));
    const deferred = deletionOf(waitsFor && state.peek(refOfManaged(managed))?.metadata)
      .map((change) => ({ ...change, after: [] }));
    found.push({ ...managed, changes, waitsFor, deferred, isRemoved: true, doubt });
  }
  return found;
}
