// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells whether a running cluster is being imported, or is to be removed without a reset. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import {
  ANNOTATION_CLUSTER_DETACH,
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_CLUSTER_LOCKED_BY_APPLY,
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_IMPORT_INITIAL_KUBERNETES,
  ANNOTATION_IMPORT_INITIAL_TALOS,
} from "../labels.ts";
import { SETTINGS } from "./settings.ts";

type Annotated = Pick<Metadata, "annotations"> | undefined;

/** The annotations that unlocking a cluster removes. */
export const REMOVED_BY_UNLOCK = [
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_CLUSTER_LOCKED_BY_APPLY,
  ANNOTATION_IMPORT_IN_PROGRESS,
  ANNOTATION_IMPORT_INITIAL_KUBERNETES,
  ANNOTATION_IMPORT_INITIAL_TALOS,
  ANNOTATION_CLUSTER_DETACH,
];

/** Why a cluster that is being imported can be neither detached nor moved. */
export const BEING_ADOPTED = "the cluster is being adopted: finish or abort the adoption";

/** Whether a Cluster was imported and has not been unlocked yet. */
export function isImporting(cluster: Annotated): boolean {
  return Object.hasOwn(cluster?.annotations ?? {}, ANNOTATION_IMPORT_IN_PROGRESS);
}

/** Whether the endpoint of an imported Cluster has yet to be read from a control plane. */
export function awaitsEndpoint(cluster: Annotated): boolean {
  return isImporting(cluster) && cluster?.annotations[SETTINGS.endpoint.key] === undefined;
}

/** Whether the pods of a Cluster that have Talos API access get the role `os:admin`. */
export function hasPodAdmin(cluster: Annotated): boolean {
  const choice = cluster?.annotations[SETTINGS.podAdmin.key];
  return choice === "keep" || choice === "remove" && isImporting(cluster);
}

/**
 * Whether deleting a Cluster must leave its machines as they are: no drain, reset, Node deletion or
 * change of etcd. The answer is stored in the Cluster before its deletion starts, and cannot change
 * afterwards.
 */
export function isDetaching(cluster: Annotated): boolean {
  return isImporting(cluster) ||
    Object.hasOwn(cluster?.annotations ?? {}, ANNOTATION_CLUSTER_DETACH);
}

/** The name of the join token with which the machines of an adopted or moved cluster join. */
export function adoptionTokenName(cluster: string): string {
  return `adopt-${cluster}`;
}
