// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { type Change, ChangeSchema, Operation } from "../../proto/gen/batuta/preview_pb.ts";
import type { TemplateChange } from "./template_change.ts";

/** Converts a write of a sync to the message that the server plans and applies. */
export function changeMessageOf({ verb, resource }: TemplateChange): Change {
  const { metadata, protoSpec } = resource;
  const { namespace, type, id, version } = metadata;
  if (verb === "delete") {
    return create(ChangeSchema, { operation: Operation.DELETE, ref: { namespace, type, id } });
  }
  const update = version === 0 ? Operation.APPLY : Operation.UPDATE;
  return create(ChangeSchema, {
    operation: verb === "create" ? Operation.CREATE : update,
    resource: new RawResource(metadata, protoSpec).wire,
  });
}
