// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual, throws } from "node:assert/strict";
import { parseYaml } from "./parse.ts";

const LARGE = "x".repeat(100 << 10);

Deno.test("parseYaml() limits the bytes that aliases add, wherever they are used", () => {
  for (
    const text of [
      `a: &a ${LARGE}\nb: [${"*a,".repeat(50)}]`,
      `a: &a ${"語".repeat(100 << 10)}\nb: [${"*a,".repeat(20)}]`,
      `a: &a ${LARGE}\nb: [${"{*a : 1},".repeat(50)}]`,
      `a: &a {? ${LARGE} : 1}\nb: [${"{<<: *a},".repeat(50)}]`,
      `a: &a [${LARGE}]\nb: &b [${"*a,".repeat(8)}]\nc: [${"*b,".repeat(8)}]`,
      `---\na: &a ${LARGE}\nb: [${"*a,".repeat(20)}]\n`.repeat(3),
    ]
  ) throws(() => parseYaml(text), /line \d+, column \d+: aliases expand to more than 4 MiB/);
});

Deno.test("parseYaml() counts aliases toward the size limit of the whole text", () => {
  const text = `a: &a ${"x".repeat(3 << 20)}\nb: ${"y".repeat(11 << 20)}\nc: *a`;
  throws(() => parseYaml(text), /aliases expand the text to more than 16 MiB/);
});

Deno.test("parseYaml() counts aliases toward the nesting limit", () => {
  const nested = (inner: string) => "[".repeat(60) + inner + "]".repeat(60);
  throws(() => parseYaml(`a: &a ${nested("x")}\nb: ${nested("*a")}`), /nested too deeply/);
});

Deno.test("parseYaml() accepts aliases within the limit", () => {
  strictEqual(parseYaml(`a: &a ${LARGE}\nb: [${"*a,".repeat(30)}]`).roots.length, 1);
});
