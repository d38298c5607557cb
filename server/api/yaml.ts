// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the spec of a stored resource as YAML for the state service. @module */

import { fromBinary } from "@bufbuild/protobuf";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import { type Decompress, encodeYamlSpec } from "../../resources/yaml_spec.ts";

/**
 * Returns a function that renders a resource's spec as YAML. It returns `undefined` for resources
 * that keep their stored YAML: types outside the catalogue, and cached Talos resources.
 */
export function createYamlSpecOf(
  types: readonly ResourceType[],
  decompress?: Decompress,
): (resource: RawResource) => string | undefined {
  const schemas = new Map(types.map(({ type, schema }) => [type, schema]));
  return (resource) => {
    const { metadata } = resource;
    const schema = schemas.get(metadata.type);
    const isCopy = metadata.namespace === TALOS_CACHE_NAMESPACE && resource.yamlSpec !== "";
    // A tombstone has version 0 and no spec.
    if (schema === undefined || isCopy || metadata.version === 0) return undefined;
    // Decode without caching the message; only the text is kept.
    return encodeYamlSpec(schema, fromBinary(schema, resource.protoSpec), decompress);
  };
}
