// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok } from "node:assert/strict";
import { listFiles, ROOT } from "../../scripts/tree.ts";
import { hasProgram } from "../support/run_program.ts";

Deno.test("the Python files pass the linter (needs pyflakes3)", {
  ignore: !hasProgram("pyflakes3"),
}, async () => {
  const files = listFiles().filter((file) => file.endsWith(".py"));
  ok(files.length > 0);
  const { code, stdout } = await new Deno.Command("pyflakes3", {
    args: files,
    cwd: ROOT,
    // The runner of roles passes these globals to `bytecode_cache.py`.
    env: { PYFLAKES_BUILTINS: "FOLDER,OWNER" },
    stderr: "inherit",
  }).output();
  deepStrictEqual([new TextDecoder().decode(stdout), code], ["", 0]);
});
