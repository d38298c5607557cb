// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { openState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { NAMESPACES } from "../../resources/namespaces.ts";
import { ResourceDefinition } from "../../resources/system/meta.ts";
import { publishDefinitions } from "./definitions.ts";

Deno.test("publishDefinitions() gives cached types no alias that another type has", async () => {
  const state = await openState({ store: openMemoryStore() });
  try {
    await publishDefinitions(state, CATALOGUE, NAMESPACES);
    const definitions = await state.list(ResourceDefinition);
    const owners = new Map<string, string[]>();
    for (const definition of definitions) {
      const { resourceType, defaultNamespace, allAliases } = definition.decode(
        ResourceDefinition.schema,
      );
      for (const alias of allAliases) {
        owners.set(alias, [...owners.get(alias) ?? [], `${defaultNamespace} ${resourceType}`]);
      }
    }
    const clashes = [...owners].filter(([, types]) =>
      types.length > 1 && types.some((type) => type.startsWith("talos-mirror ")) &&
      types.some((type) => !type.startsWith("talos-mirror "))
    );
    deepStrictEqual(clashes, []);
    // A second start finds nothing to change.
    const before = definitions.map(({ metadata }) => metadata.version);
    await publishDefinitions(state, CATALOGUE, NAMESPACES);
    const after = await state.list(ResourceDefinition);
    deepStrictEqual(after.map(({ metadata }) => metadata.version), before);
  } finally {
    await state.close();
  }
});
