// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { inspect } from "node:util";
import type { JsonObject } from "@bufbuild/protobuf";
import { checkErrand, destinyOf, type Errand } from "./errand.ts";

function errand(module: string, params: JsonObject = {}): Errand {
  return { module, params, timeoutSeconds: 5 };
}

const show = (value: unknown): string => inspect(value, { depth: null });

Deno.test("checkErrand() refuses unknown modules, and those that need a Keeper or a repository", () => {
  assert.throws(() => checkErrand(errand("core.cmd.shel")), /ad hoc: .*core\.cmd\.shell/);
  for (const module of ["core.file.rendered", "core.cloud.created"]) {
    assert.throws(() => checkErrand(errand(module)), /use it in a scenario/);
  }
});

Deno.test("checkErrand() refuses invalid values and Vault references without quoting them", () => {
  for (
    const [env, fault] of [
      ["hunter2", /input\.env/],
      [{ KEY: "vault:secret/hunter2#key" }, /must not refer to a secret/],
    ] as const
  ) {
    assert.throws(() => checkErrand(errand("core.cmd.shell", { cmd: "id", env })), (error) => {
      assert.match(show(error), fault);
      assert.doesNotMatch(show(error), /hunter2/);
      return true;
    });
  }
});

Deno.test("destinyOf() keeps a command out of the expressions that are evaluated", () => {
  const command = errand("core.cmd.shell", { cmd: "echo ${UNDECLARED:-/}" });
  checkErrand(command);
  assert.match(show(destinyOf(command)), /core\.cmd\.shell/);
  assert.doesNotMatch(show(destinyOf(command)), /UNDECLARED/);
});
