// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of changes to fields that an automation owns. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { sh } from "../../../lib/base/shell.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { decoded, listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  describeOwner,
  type Owner,
  resourceOwnerOf,
  sizeOwnerOf,
  versionOwnerOf,
} from "../../../resources/cluster/field_owner.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { findSourcePause, GitSource } from "../../../resources/git_sources/git_source.ts";
import { delegateOf, GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import type { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { ClusterTemplateRecord } from "../../../resources/cluster/handover.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { isServerAnnotation } from "../../../resources/templates/record.ts";
import { hasSameMinors } from "../../../resources/release/channel.ts";
import { ownsCluster, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { isSameVersions } from "../../../resources/talos/upgrade_path.ts";
import { hasSameContent } from "../../api/dry_run.ts";
import type { FilteredView } from "../filtered_view.ts";
import type { Effect } from "./context.ts";
import type { Step } from "./trial.ts";

const CONSEQUENCES: Readonly<Record<Owner["kind"], (name: string) => string>> = {
  "git source": (name) =>
    `its next sync undoes the change, so make it in the repository, or run "${sh`batuta ctl rollout pause source/${name}`}"`,
  "GitOps tool": () => "its next run may undo the change, so make the change there too",
  "staged upgrade": (name) =>
    `the cluster no longer follows its plan; see "${sh`batuta ctl fleet status ${name}`}"`,
  "release channel": () => "it continues with the patch releases of the new versions",
  autoscaler: () => "it may change the size again; set its limits instead",
};

const KEPT_ANNOTATIONS: readonly string[] = [
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ...Object.values(SETTINGS).map(({ key }) => key),
].filter(isServerAnnotation);

/** The part of a resource that a change touches, and its owner. */
function touchedBy(
  state: StateView,
  view: Pick<FilteredView, "look">,
  { ref, draft }: Pick<Step, "ref" | "draft">,
): [string, Owner | undefined] | [] {
  const stored = view.look(ref);
  if (typeof stored === "string") {
    // A sync removes the sets and machines that its template lacks.
    if (ref.type !== MachineSet.type && ref.type !== MachineSetNode.type) return [];
    const cluster = view.look(refOf(Cluster, draft?.metadata.labels[LABEL_CLUSTER] ?? ""));
    return typeof cluster === "string" ? [] : ["a cluster", resourceOwnerOf(cluster.metadata)];
  }
  if (draft && hasSameContent(stored, draft)) return [];
  if (
    draft && ref.type === Cluster.type &&
    !isSameVersions(stored.decode(Cluster.schema), fromBinary(Cluster.schema, draft.protoSpec))
  ) {
    const staged = listResources(state, StagedUpgrade).find(({ spec }) =>
      !spec.settings?.change && ownsCluster(spec, ref.id)
    );
    const manager = resourceOwnerOf(stored.metadata);
    const delegate = delegateOf(
      peekResource(state, GitSourceStatus, manager?.name ?? "")?.spec,
      ref.id,
    );
    const owner = versionOwnerOf(stored.metadata, staged?.metadata.id, delegate);
    // A manager that leaves patch releases to the channel still undoes a change of minor versions.
    const isPatch = hasSameMinors(
      stored.decode(Cluster.schema),
      fromBinary(Cluster.schema, draft.protoSpec),
    );
    return ["versions", owner?.kind === "release channel" && !isPatch ? manager ?? owner : owner];
  }
  if (draft && ref.type === MachineSet.type) {
    const set = decoded(MachineSet, stored);
    const next = { ...set, spec: fromBinary(MachineSet.schema, draft.protoSpec) };
    if (allocationOf(set)?.machineCount !== allocationOf(next)?.machineCount) {
      return ["a size", sizeOwnerOf(set)];
    }
  }
  const owner = resourceOwnerOf(stored.metadata);
  const isKept = owner?.kind === "git source" && draft && isKeptBySync(state, stored, draft);
  return isKept ? [] : ["a resource", owner];
}

/** Whether a change is only of locks and settings that the template does not have. */
function isKeptBySync(state: StateView, stored: RawResource, draft: ResourceDraft): boolean {
  const { type, id, labels, annotations } = stored.metadata;
  const changed = Object.keys({ ...annotations, ...draft.metadata.annotations })
    .filter((key) => annotations[key] !== draft.metadata.annotations[key]);
  const cluster = type === Cluster.type ? id : labels[LABEL_CLUSTER] ?? "";
  const listed = peekResource(state, ClusterTemplateRecord, cluster)?.spec.entries
    .find((each) => each.type === type && each.id === id)?.annotations ?? [];
  return changed.length > 0 &&
    changed.every((key) => KEPT_ANNOTATIONS.includes(key) && !listed.includes(key)) &&
    hasSameContent(stored, { ...draft, metadata: { ...draft.metadata, annotations } });
}

/**
 * One warning for each owner, from the resources that the caller may read.
 *
 * @param comparesFiles The files may be those of the repository, so its tool is no reason to warn.
 */
export function findOwnerWarnings(
  state: StateView,
  view: Pick<FilteredView, "look">,
  changes: readonly Pick<Step, "ref" | "draft">[],
  nowMs: number,
  comparesFiles = false,
): Effect[] {
  const warnings = new Map<string, Effect>();
  for (const change of changes) {
    const [part, owner] = touchedBy(state, view, change);
    if (owner === undefined) continue;
    const { kind, name = "" } = owner;
    if (comparesFiles && (kind === "git source" || kind === "GitOps tool")) continue;
    const isSuspended = kind === "git source" &&
      findSourcePause(peekResource(state, GitSource, name)?.spec, nowMs);
    const consequence = isSuspended
      ? "the change stays until the source is resumed"
      : CONSEQUENCES[kind](name);
    const text = `You are changing ${part} that ${describeOwner(owner)} manages: ${consequence}.`;
    warnings.set(describeOwner(owner), { ref: change.ref, text });
  }
  return [...warnings.values()];
}
