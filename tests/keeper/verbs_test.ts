// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import assert from "node:assert/strict";
import { ACCESS_VERBS } from "../../cli/soulctl/access_verbs.ts";
import { BATCH_VERBS } from "../../cli/soulctl/batch_verbs.ts";
import { REGISTRY_VERBS } from "../../cli/soulctl/registry_verbs.ts";
import { RUN_VERBS } from "../../cli/soulctl/run_verbs.ts";
import { jsonSchemaOf } from "../../soulstack/keeper/api/description.ts";
import { OPERATIONS } from "../../soulstack/keeper/operations/catalogue.ts";

Deno.test("the subcommands of soulctl name routes, fields and columns that the API has", () => {
  for (
    const { usage, ask, options = [], rename, columns } of [
      ...ACCESS_VERBS,
      ...BATCH_VERBS,
      ...REGISTRY_VERBS,
      ...RUN_VERBS,
    ]
  ) {
    if (typeof ask !== "string") continue;
    const operation = OPERATIONS.find(({ method, path }) =>
      `${method} ${path.replace("/v1", "")}` === ask.split("?")[0]
    );
    assert.ok(operation, usage);
    const fields = [...usage.match(/(?<=<)[^>]+/g) ?? [], ...options.map((each) => each.name())]
      .map((name) => name.replace(/^no-|-file$/, "").replaceAll("-", "_")).map((name) =>
        rename?.[name] ?? name
      );
    // The option --reset becomes a part of the input.
    for (const field of fields.filter((field) => field !== "reset")) {
      assert.ok(field in operation.input.shape, `${usage}: ${field}`);
    }
    for (const field of jsonSchemaOf(operation.input).required ?? []) {
      assert.ok(fields.includes(field), `${usage}: ${field}`);
    }
    assert.equal(fields.includes("limit"), "limit" in operation.input.shape, usage);
    const reply = JSON.stringify(operation.reply && jsonSchemaOf(operation.reply));
    for (const name of columns?.split(" ") ?? []) {
      assert.ok(reply.includes(`"${name}":`), `${usage}: ${name}`);
    }
  }
});
