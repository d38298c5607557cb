// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual, throws } from "node:assert/strict";
import { CodedError } from "../base/errors.ts";
import { parsePathTemplate } from "./jsonpath.ts";
import { CASES, DOCUMENT } from "./testing_jsonpath.ts";

Deno.test("a JSONPath template prints what kubectl prints", () => {
  for (const [template, expected] of Object.entries(CASES)) {
    const run = () => parsePathTemplate(template)(DOCUMENT);
    if (expected === undefined) throws(run, CodedError, template);
    else strictEqual(run(), expected, template);
  }
});

Deno.test("JSONPath keeps large integers exact, and takes a quoted name literally", () => {
  const value = { "a.b": [{ size: 2n ** 63n }, { size: 1 }] };
  strictEqual(parsePathTemplate("{['a.b'][?(@.size>1)]}")(value), '{"size":9223372036854775808}');
});

Deno.test("a JSONPath error names what is missing, and where", () => {
  throws(() => parsePathTemplate("{.a[1}"), /needs "\]" at character 6, before "\}"/);
  throws(() => parsePathTemplate("{range .a[*]}{.b}"), /needs "\{end\}" at the end/);
  throws(() => parsePathTemplate("{range @}".repeat(1000)), /limited to 4096 characters/);
});
