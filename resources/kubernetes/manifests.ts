// SPDX-License-Identifier: AGPL-3.0-or-later

/** Manifest groups, bootstrap manifests and their statuses. @module */

import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import {
  ClusterKubernetesManifestsStatusSpecSchema,
  KubernetesManifestGroupSpecSchema,
  KubernetesUpgradeManifestStatusSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { ANNOTATION_DRY_RUN, ANNOTATION_OVERWRITE } from "../labels.ts";
import { OF_CLUSTER, SECRET_IN_CLUSTER } from "../permissions.ts";
import { KubernetesManifestGroupStatusSpecSchema } from "../../proto/gen/batuta/kubernetes_upkeep_pb.ts";

/** Kubernetes objects that the server applies to a cluster. */
export const KubernetesManifestGroup = defineResource({
  type: "KubernetesManifestGroups.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesManifestGroupSpecSchema,
  writer: "clients",
  permissions: SECRET_IN_CLUSTER,
  access: writable(KubernetesManifestGroupSpecSchema, {
    reader: readBy("kubernetes.ManifestGroupStatusController"),
    fields: {
      data: readBy("kubernetes.ManifestGroupStatusController"),
      compressedData: readBy("kubernetes.ManifestGroupStatusController"),
      mode: readBy("kubernetes.ManifestGroupStatusController"),
    },
  }),
});

/** A group of manifests. */
export type ManifestGroup = Resource<typeof KubernetesManifestGroup>;

/** Whether the group is annotated as a dry run, which reports changes without applying them. */
export function isDryRun({ metadata }: ManifestGroup): boolean {
  return !/^\s*false\s*$/i.test(metadata.annotations[ANNOTATION_DRY_RUN] ?? "false");
}

/**
 * The part of a group's ID that stays the same when the group moves within its template. It is the
 * whole ID with `omnictl` 1.15.
 */
export function withoutPosition(id: string): string {
  return id.replace(/^\d{3,}-(?=cluster-)/, "");
}

/** The diffs and errors of a manifest group's objects. They can quote the objects. */
export const KubernetesManifestGroupStatus = defineResource({
  type: "KubernetesManifestGroupStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesManifestGroupStatusSpecSchema,
  writer: "controller",
  permissions: SECRET_IN_CLUSTER,
  access: "readOnly",
});

/** The sync status of a cluster's manifest groups; the ID is the cluster's name. */
export const ClusterKubernetesManifestsStatus = defineResource({
  type: "ClusterKubernetesManifestsStatuses.omni.sidero.dev",
  namespace: "default",
  schema: ClusterKubernetesManifestsStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Out Of Sync", jsonPath: "{.outofsync}" }, {
      name: "Total Manifests",
      jsonPath: "{.total}",
    }],
  },
});

/** How many manifests of a cluster differ after an upgrade; the ID is the cluster's name. */
export const KubernetesUpgradeManifestStatus = defineResource({
  type: "KubernetesUpgradeManifestStatuses.omni.sidero.dev",
  namespace: "default",
  schema: KubernetesUpgradeManifestStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The ID of the group of `--cni`. No template generates it, so the sync of a template that lacks the CNI keeps the group. */
export function cniGroupIdOf(cluster: string): string {
  return `cni-${cluster}`;
}

/** Whether a group also applies the objects that other tools manage. */
export function overwrites({ metadata }: Pick<ManifestGroup, "metadata">): boolean {
  return metadata.annotations[ANNOTATION_OVERWRITE]?.trim().toLowerCase() === "true";
}
