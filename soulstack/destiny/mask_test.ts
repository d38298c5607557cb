// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { mask } from "./mask.ts";

Deno.test("mask() hides secrets by their key and by their content, at any depth", () => {
  const tree = (secret?: string) => ({
    port: 5432,
    signing_key: secret ?? "hunter2",
    users: [{ name: "app", db_password: secret ?? "hunter2" }],
    notes: ["vault: sealed", secret ?? "see vault:secret/app#key"],
    file: secret ?? "-----BEGIN PRIVATE KEY-----\nAAAA",
    url: `redis://:${secret ?? "p@ss"}@cache:6379/0`,
  });
  const given = tree();
  assert.deepEqual(mask(given), tree("REDACTED"));
  assert.deepEqual(given, tree());
});
