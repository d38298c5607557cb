// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { match, ok } from "node:assert/strict";
import { writeProgram } from "../../lib/base/write_program.ts";
import { readExample } from "../support/manual_pages.ts";
import { BATUTA_IN_SHELL } from "../support/program.ts";

Deno.test("the manual's test on a lab passes with plain deno test, outside the repository", async () => {
  await using cleanup = new AsyncDisposableStack();
  const cwd = cleanup.adopt(await Deno.makeTempDir(), (it) => Deno.remove(it, { recursive: true }));
  await Deno.copyFile(new URL("../../docs/examples/lab.ts", import.meta.url), `${cwd}/lab.ts`);
  const example = readExample("docs/reference/lab.md", "Deno.test(");
  await Deno.writeTextFile(`${cwd}/cluster_test.ts`, example);
  writeProgram(`${cwd}/batuta`, `#!/bin/sh\nexec ${BATUTA_IN_SHELL} "$@"\n`);
  const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["test", "-A"],
    cwd,
    env: { PATH: `${cwd}:${Deno.env.get("PATH")}`, NO_COLOR: "1" },
  }).output();
  const output = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  ok(success, output);
  match(output, /\b1 passed/);
});
