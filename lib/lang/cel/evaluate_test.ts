// SPDX-License-Identifier: AGPL-3.0-or-later

import { createRegistry } from "@bufbuild/protobuf";
import assert from "node:assert/strict";
import { celProblem } from "./check.ts";
import { defineCelEnvironment } from "./environment.ts";
import { createCelCompiler } from "./evaluate.ts";
import { scalar } from "./cel_type.ts";

const ENVIRONMENT = defineCelEnvironment({
  result: "bool",
  names: [["name", scalar("string")], ["size", scalar("uint")]],
  constants: { dozen: 12n },
  functions: [{
    signature: "isLoud(string) -> bool",
    run: (text) => String(text).toUpperCase() === text,
  }],
});

const compile = createCelCompiler(ENVIRONMENT, createRegistry());

Deno.test("type checking and evaluation agree on an environment", () => {
  const expression = "isLoud(name) && dozen * 2u == 24u";
  assert.equal(celProblem(expression, ENVIRONMENT), undefined);
  assert.deepEqual(compile(expression)({ name: "LOUD" }), { value: true });
  assert.deepEqual(compile(expression)({ name: "low" }), { value: false });
});

Deno.test("wrong argument types fail both type checking and evaluation", () => {
  const expression = "isLoud(dozen)";
  assert.match(celProblem(expression, ENVIRONMENT) ?? "", /no matching overload for 'isLoud'/);
  const outcome = compile(expression)({});
  assert.match("error" in outcome ? outcome.error : "", /^the expression cannot be evaluated: /);
});

Deno.test("createCelCompiler() never throws for an invalid expression", () => {
  const outcome = compile("name ==")({ name: "" });
  assert.match("error" in outcome ? outcome.error : "", /^the expression is not valid: /);
});
