// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `bytes` fields that JSON shows as their content. All others are base64. @module */

import type { DescField, DescMessage } from "@bufbuild/protobuf";
import { ClusterProgressSchema } from "../../proto/gen/batuta/progress_pb.ts";
import { ReportSchema } from "../../proto/gen/batuta/usage_pb.ts";
import { ResourceSchema } from "../../proto/gen/cosi/resource_pb.ts";

/** The content of each field: UTF-8 text or an encoded message. */
export const BYTES_FIELDS: ReadonlyMap<string, "text" | DescMessage> = new Map<
  string,
  "text" | DescMessage
>([
  ["auth.PublicKey.pgp_data", "text"],
  ["batuta.TrialRequest.resources", ResourceSchema],
  ["batuta.view.v1.Change.resource", ResourceSchema],
  ["batuta.view.v1.ResourceBatch.resources", ResourceSchema],
  ["batuta.view.v1.Update.progress", ClusterProgressSchema],
  ["batuta.view.v1.Update.usage", ReportSchema],
  ["common.Data.bytes", "text"],
  ["management.CreateSchematicFromRawRequest.raw_schematic", "text"],
  ["management.KubeconfigResponse.kubeconfig", "text"],
  ["management.KubernetesSyncManifestResponse.object", "text"],
  ["management.OmniconfigResponse.omniconfig", "text"],
  ["management.ReadAuditLogResponse.audit_log", "text"],
  ["management.TalosconfigResponse.talosconfig", "text"],
]);

/** The content of a field of {@linkcode BYTES_FIELDS}. */
export function contentOf({ parent, name }: DescField): "text" | DescMessage | undefined {
  return BYTES_FIELDS.get(`${parent.typeName}.${name}`);
}

/** Whether protobuf's JSON mapping gives a message a form of its own, such as a timestamp's. */
export function isWellKnown({ typeName }: DescMessage): boolean {
  return typeName.startsWith("google.protobuf.") && typeName !== "google.protobuf.Empty";
}
