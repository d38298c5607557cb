// SPDX-License-Identifier: AGPL-3.0-or-later

import { throws } from "node:assert/strict";
import { create, toBinary } from "@bufbuild/protobuf";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { newMetadata } from "../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_MACHINE } from "../../resources/labels.ts";
import { createContentChecks } from "./content_checks.ts";
import { MACHINE } from "./testing_rules.ts";

Deno.test("a placeholder in a secret field is refused", () => {
  const state = createState({ store: openMemoryStore() }, []);
  const check = createContentChecks([ConfigPatch], state, { decompress: (bytes) => bytes }, false);
  const data = "machine: {registries: {config: {a.org: {auth: {password: '${A}'}}}}}";
  const metadata = { ...newMetadata(ConfigPatch, "p"), labels: { [LABEL_MACHINE]: MACHINE } };
  const protoSpec = toBinary(ConfigPatch.schema, create(ConfigPatch.schema, { data }));
  const write = () => check("create", metadata, { metadata, protoSpec, yamlSpec: "" });
  throws(write, /has a placeholder in .*password/);
});
