// SPDX-License-Identifier: AGPL-3.0-or-later

/** Combines templates and plain resources into one change set, and gets the server's plan. @module */

import { create } from "@bufbuild/protobuf";
import { type Ref, refOf } from "../../../lib/cosi/resource.ts";
import type { ResourceDraft, State } from "../../../lib/cosi/state/state.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import {
  type Action,
  ActionSchema,
  type Change,
  Weight,
} from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterTemplateRecord } from "../../../resources/cluster/handover.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigSecret, secretScopeOf } from "../../../resources/config/config_secret.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import {
  type ChangeSet,
  planSync,
  type SyncOptions,
} from "../../../resources/templates/change_set.ts";
import { findChannelVersions } from "../../../resources/templates/channel_versions.ts";
import { DeferredChangeSet } from "../../../resources/cluster/deferred_changes.ts";
import { keyOf, readExisting, typeOf } from "../../../resources/templates/existing.ts";
import type { Location } from "../../../resources/templates/faults.ts";
import type { RenderedTemplate } from "../../../resources/templates/load.ts";
import { usageError } from "../../usage.ts";
import { applyChange, planChanges } from "../plan/change_set.ts";
import { addDeferredEffects, storeDeferred } from "./deferred.ts";

/** What to sync, and the connection. */
export interface SyncRequest {
  readonly state: State;
  readonly channel: Channel;
  readonly templates: readonly RenderedTemplate[];
  /** The other resources in the files of `batuta ctl apply`. */
  readonly drafts: readonly ResourceDraft[];
}

/** The changes of all templates, and the server's plan for them. */
export interface SyncPlan {
  readonly sets: readonly ChangeSet[];
  readonly changes: readonly Change[];
  readonly plan: ChangePlan;
  /** The plan's warnings of versions that a git source would lower. Only a dry run has any. */
  readonly downgrades: readonly Action[];
}

const MAX_NAMES = 5;

/** Lists a few resources by their type and ID. */
export function namesOf(refs: readonly Ref[]): string {
  const names = refs.slice(0, MAX_NAMES).map((ref) =>
    `${typeOf(ref).display.displayType} ${ref.id}`
  );
  return names.join(", ") + (refs.length > MAX_NAMES ? ` and ${refs.length - MAX_NAMES} more` : "");
}

/** A template decides which sets and machines its cluster has, so the next sync would undo these. */
function refuseOverlap({ templates, drafts }: SyncRequest): void {
  const clusters = new Set(templates.map(({ cluster }) => cluster));
  const keys = new Set(
    templates.flatMap(({ resources }) => resources.map((r) => keyOf(r.metadata))),
  );
  for (const { metadata } of drafts) {
    const isMember = metadata.type === MachineSet.type || metadata.type === MachineSetNode.type;
    if (
      keys.has(keyOf(metadata)) || isMember && clusters.has(metadata.labels[LABEL_CLUSTER] ?? "")
    ) {
      throw usageError(
        `${
          keyOf(metadata)
        } belongs to a cluster template in the same files; define it only in the template`,
      );
    }
  }
}

/** The effects and warnings that the server cannot see in the changes. */
function notesOf({ cluster, wipes, kept, waitsFor }: ChangeSet): Action[] {
  const ref = { namespace: Cluster.namespace, type: Cluster.type, id: cluster };
  const moves = Map.groupBy(
    wipes.filter(({ movesTo }) => movesTo !== undefined),
    ({ set, movesTo }) => `from ${set} to ${movesTo}`,
  );
  const warnings = [
    kept.length > 0 && `Not created by the template, and therefore kept: ${namesOf(kept)}.`,
    waitsFor.length > 0 &&
    `The server applies the rest of the sync after the deletion of ${namesOf(waitsFor)}.`,
  ];
  return [
    ...[...moves].map(([route, moved]) => ({
      text:
        `Moving machines ${route} wipes them, because only a running worker keeps its data in another set.`,
      weight: Weight.DATA_LOSS,
      machines: moved.slice(0, 100).map(({ machine }) => machine),
      count: moved.length,
    })),
    ...warnings.flatMap((text) => text ? { text, isWarning: true } : []),
  ].map((action) => create(ActionSchema, { ref, ...action }));
}

/** Whether a change only updates the bookkeeping, which users need not see. */
export function isRecord(ref: Pick<Ref, "type"> | undefined): boolean {
  return ref?.type === ClusterTemplateRecord.type || ref?.type === DeferredChangeSet.type;
}

/** Plans a sync. Refusals name the line of the template. A dry run leaves out the bookkeeping. */
export async function planTemplates(
  request: SyncRequest,
  options: SyncOptions & {
    readonly dryRun?: boolean | undefined;
    readonly comparesFiles?: boolean;
  },
): Promise<SyncPlan> {
  const { state, channel, templates, drafts } = request;
  refuseOverlap(request);
  const sets: ChangeSet[] = [];
  const downgrades: Action[] = [];
  const compare = async (template: RenderedTemplate) =>
    [template, await readExisting(state, template)] as const;
  for (const [template, existing] of await Promise.all(templates.map(compare))) {
    sets.push(planSync(template, existing, options));
    const ref = refOf(Cluster, template.cluster);
    for (const text of options.dryRun ? findChannelVersions(template, existing) : []) {
      downgrades.push(create(ActionSchema, { ref, text, isWarning: true }));
    }
  }
  // A machine set needs its class, and other resources may need their cluster.
  const plain = (isClass: boolean) =>
    drafts.filter(({ metadata }) => isClass === (metadata.type === MachineClass.type))
      .map((draft) => ({ change: applyChange(draft) }));
  const steps: { readonly change: Change; readonly source?: Location | undefined }[] = [
    ...plain(true),
    ...sets.flatMap(({ changes }) => changes)
      .filter(({ resource }) => !options.dryRun || !isRecord(resource.metadata))
      .map((each) => ({ change: changeMessageOf(each), source: each.source })),
    ...plain(false),
  ];
  const immediate = steps.map(({ change }) => change);
  const stored = options.dryRun ? [] : sets.map((set) => storeDeferred(state, set));
  const changes = [...immediate, ...(await Promise.all(stored)).flat()];
  const plan = await planChanges(channel, changes, { comparesFiles: options.comparesFiles });
  for (const problem of plan.preview?.problems ?? []) {
    const source = steps[problem.change]?.source;
    if (source !== undefined) problem.text = `${source.file}:${source.line}: ${problem.text}`;
  }
  await addDeferredEffects(channel, plan, immediate, sets);
  plan.preview?.actions.unshift(...sets.flatMap(notesOf), ...downgrades);
  const rotated = new Set(
    plan.resources.flatMap(({ ref, outcome }) =>
      ref?.type === ConfigSecret.type && outcome !== "unchanged" ? secretScopeOf(ref) : []
    ),
  );
  const compared = sets.map((set) => rotated.has(set.cluster) ? { ...set, isInSync: false } : set);
  return { sets: compared, changes, plan, downgrades };
}
