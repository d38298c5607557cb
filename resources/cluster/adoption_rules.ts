// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the start and the end of a cluster's import, and the request to detach a cluster. @module */

import { sh } from "../../lib/base/shell.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import { MachineUpgradeSpec_Step as Step } from "../../proto/gen/batuta/upgrade_pb.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import {
  ANNOTATION_ACCEPT_IMPORT_CHANGES,
  ANNOTATION_CLUSTER_DETACH,
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_IMPORT_INITIAL_TALOS,
  ANNOTATION_RESTORE_FROM,
  ANNOTATION_VERSION_CONTRACT,
  LABEL_CLUSTER,
  LABEL_INFRA_PROVIDER_ID,
} from "../labels.ts";
import { Machine } from "../machine/machine.ts";
import { MachineUpgrade } from "../machine/machine_upgrade.ts";
import { annotationField, type Rule, type RuleContext } from "../rules.ts";
import { isDetaching, isImporting } from "./adoption.ts";
import { ClusterImportStatus } from "./handover.ts";
import { MachineSetNode } from "./machine_set.ts";
import { SETTINGS, settingsOf } from "./settings.ts";

type ClusterRule = Rule<typeof ClusterSpecSchema>;

/** The number of problems that an error lists. */
const LISTED = 10;

function has({ annotations }: Metadata, annotation: string): boolean {
  return Object.hasOwn(annotations, annotation);
}

/** Keeps the annotations that prevent a reset from being lost by accident. */
export const checkAdoptionAnnotations: ClusterRule = ({ metadata, spec, stored }, refuse) => {
  const contract = metadata.annotations[ANNOTATION_VERSION_CONTRACT];
  const newest = talosMinor(spec.talosVersion) < 0 ? Infinity : talosMinor(spec.talosVersion);
  if (contract !== undefined && isImporting(metadata)) {
    if (!/^v1\.\d\d?$/.test(contract) || talosMinor(contract) > newest) {
      const rule = "must be a version such as v1.11, and not newer than the cluster's Talos";
      refuse(annotationField(ANNOTATION_VERSION_CONTRACT), rule, contract);
    }
  }
  const initial = metadata.annotations[ANNOTATION_IMPORT_INITIAL_TALOS];
  if (
    initial && stored === undefined && !(talosMinor(initial) >= 0 && talosMinor(initial) <= newest)
  ) {
    const rule = "must be a version such as 1.11.2, and not newer than the cluster's Talos";
    refuse(annotationField(ANNOTATION_IMPORT_INITIAL_TALOS), rule, initial);
  }
  // The user who adopts a cluster has its secrets already. Any other Operator would gain them.
  const keeps = (cluster: Metadata) => settingsOf(cluster).podAdmin === "keep";
  const isAdopted = isImporting(metadata) && !has(metadata, ANNOTATION_RESTORE_FROM);
  if (keeps(metadata) && !(stored ? keeps(stored.metadata) : isAdopted)) {
    const rule = 'can be set to "keep" only by an adoption, because os:admin reads all secrets';
    refuse(annotationField(SETTINGS.podAdmin.key), rule);
  }
  const unlock = `"${sh`batuta ctl cluster unlock ${metadata.id}`}"`;
  const isLocked = has(metadata, ANNOTATION_CLUSTER_LOCKED);
  for (const annotation of [ANNOTATION_IMPORT_IN_PROGRESS, ANNOTATION_CLUSTER_DETACH]) {
    const [was, is] = [stored && has(stored.metadata, annotation), has(metadata, annotation)];
    if (is && !isLocked) {
      refuse(annotationField(annotation), `needs the lock; ${unlock} removes both`);
    } else if (was && !is && isLocked) {
      refuse(annotationField(annotation), `must stay as long as the lock; ${unlock} removes both`);
    }
  }
  if (stored === undefined) return;
  if (isImporting(metadata) && !isImporting(stored.metadata)) {
    refuse(annotationField(ANNOTATION_IMPORT_IN_PROGRESS), "can be set only on a new cluster");
  }
  const isDeleting = metadata.phase !== "running" || stored.metadata.phase !== "running";
  if (isDeleting && isDetaching(metadata) !== isDetaching(stored.metadata)) {
    refuse("the cluster", "is being deleted, so whether its machines are reset cannot change");
  }
};

/** An import ends only after every machine was checked. */
export const checkImport: ClusterRule = ({ metadata, stored }, refuse, context) => {
  const { id } = metadata;
  if (!isImporting(stored?.metadata) || isImporting(metadata)) return;
  const status = context.find(ClusterImportStatus, id)?.spec;
  const unchecked = context.list(MachineSetNode, { [LABEL_CLUSTER]: id })
    .filter((node) => !status?.machines.includes(node.metadata.id))
    .map((node) => `machine ${node.metadata.id} has not been checked yet`);
  const blockers = status === undefined
    ? ["the server has not checked it yet"]
    : status.blockers.length > 0
    ? status.blockers
    : unchecked;
  if (blockers.length > 0) {
    const explain = sh`batuta ctl explain cluster ${id}`;
    return refuse("the import", `has not finished: ${listed(blockers)}; see "${explain}"`);
  }
  if (!status?.changes.length || has(metadata, ANNOTATION_ACCEPT_IMPORT_CHANGES)) return;
  refuse(
    "unlocking",
    `would change running machines: ${listed(status.changes)}; correct the config patches, ` +
      `or run "${sh`batuta ctl cluster unlock ${id} --accept-changes`}"`,
  );
};

function listed(problems: readonly string[]): string {
  const more = problems.length > LISTED ? [`and ${problems.length - LISTED} more`] : [];
  return [...problems.slice(0, LISTED), ...more].join("; ");
}

/** Refuses to detach a cluster whose machines would not keep running as they are. */
export const checkDetach: ClusterRule = ({ verb, metadata, stored }, refuse, context) => {
  if (!has(metadata, ANNOTATION_CLUSTER_DETACH) || stored?.metadata.phase !== "running") return;
  if (verb === "update" && has(stored.metadata, ANNOTATION_CLUSTER_DETACH)) return;
  const problems = context.list(MachineSetNode, { [LABEL_CLUSTER]: metadata.id })
    .flatMap((node) => whyNotDetached(node.metadata, context) ?? []);
  if (problems.length > 0) refuse("the cluster", `cannot be detached: ${listed(problems)}`);
};

function whyNotDetached({ id, phase }: Metadata, { find }: RuleContext): string | undefined {
  const provider = find(Machine, id)?.metadata.labels[LABEL_INFRA_PROVIDER_ID];
  if (provider !== undefined) {
    return `infrastructure provider "${provider}" would destroy or wipe machine ${id}`;
  }
  if (phase !== "running") return `machine ${id} is being removed, which must finish first`;
  const isUpgrading = (find(MachineUpgrade, id)?.spec.step ?? Step.NONE) !== Step.NONE;
  return isUpgrading ? `machine ${id} is being upgraded, which must finish first` : undefined;
}
