// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { createPreparation } from "./compressed_fields.ts";

Deno.test("createPreparation() delays only drafts with a compressed field", async () => {
  const asked: Uint8Array[] = [];
  const prepare = createPreparation(CATALOGUE, {
    note: "missing",
    prepare: (bytes) => {
      asked.push(bytes);
      return Promise.resolve();
    },
  });
  const compressedData = Uint8Array.of(1, 2);
  const patch = toBinary(ConfigPatch.schema, create(ConfigPatch.schema, { compressedData }));
  const draftOf = (type: typeof ConfigPatch | typeof Cluster, protoSpec: Uint8Array) => ({
    metadata: fakeResource(type, "x", {}).metadata,
    protoSpec,
    yamlSpec: "",
  });
  await prepare(draftOf(ConfigPatch, patch));
  deepStrictEqual(asked, [compressedData]);
  strictEqual(prepare(draftOf(Cluster, patch)), undefined);
  // An undecodable spec is refused later, by validation.
  strictEqual(prepare(draftOf(ConfigPatch, Uint8Array.of(255))), undefined);
});
