// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the server's resource types, and resolves the names of a type and of its resources. @module */

import { fromBinary } from "@bufbuild/protobuf";
import type { State } from "../../../lib/cosi/state/state.ts";
import { type FoundResources, NameService } from "../../../proto/gen/batuta/names_pb.ts";
import { ResourceDefinitionSpecSchema } from "../../../proto/gen/cosi/meta_pb.ts";
import { askServer } from "../questions.ts";

/** Fetches the definitions of all types, by name. */
export async function listDefinitions(state: State) {
  const kind = { namespace: "meta", type: "ResourceDefinitions.meta.cosi.dev" };
  return (await state.list(kind)).map(({ protoSpec }) => {
    const spec = fromBinary(ResourceDefinitionSpecSchema, protoSpec);
    return {
      type: spec.resourceType,
      displayType: spec.displayType,
      namespace: spec.defaultNamespace,
      aliases: spec.allAliases,
    };
  }).toSorted((left, right) => left.type < right.type ? -1 : 1);
}

/**
 * Resolves a name, alias or prefix of a type, and the host names among IDs.
 *
 * @param type Absent if the only ID names a cluster, or else a machine.
 */
export function resolveResources(
  state: State,
  type: string | undefined,
  ids: readonly string[] = [],
  namespace?: string,
): Promise<FoundResources> {
  return askServer(
    state,
    NameService,
    (names) => names.findResources({ type, ids: [...ids], namespace }),
  );
}
