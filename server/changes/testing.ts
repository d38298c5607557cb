// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the changes of a change set in tests and benchmarks. @module */

import { create } from "@bufbuild/protobuf";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { type Content, draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { type Change, ChangeSchema, Operation } from "../../proto/gen/batuta/preview_pb.ts";

/** Applies a resource; with a version, updates that version. */
export function put<T extends ResourceType>(
  type: T,
  id: string,
  content: Content<T>,
  version = 0,
): Change {
  const { metadata, protoSpec } = draftOf(type, { ...newMetadata(type, id), version }, content);
  return create(ChangeSchema, {
    operation: version === 0 ? Operation.APPLY : Operation.UPDATE,
    resource: new RawResource(metadata, protoSpec).wire,
  });
}

/** Deletes a resource. */
export function remove(type: ResourceType, id: string): Change {
  return create(ChangeSchema, { operation: Operation.DELETE, ref: refOf(type, id) });
}
