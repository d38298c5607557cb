// SPDX-License-Identifier: AGPL-3.0-or-later

/** Manifest groups, their dry-run annotation and their IDs in templates. @module */

import { defineResource, type Resource } from "../../cosi/resource.ts";
import { KubernetesManifestGroupSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";
import { ANNOTATION_DRY_RUN } from "../labels.ts";
import { SECRET_IN_CLUSTER } from "../permissions.ts";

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

/** The part of a group's ID that stays the same when the group moves within its template. */
export function withoutPosition(id: string): string {
  return id.replace(/^\d{3,}(?=-cluster-)/, "*");
}
