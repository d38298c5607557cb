// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { digestOf, pack, unpack } from "../../destiny/modules/ansible_archive.ts";
import { findProgram } from "../../soul/host/programs.ts";
import { openFolder } from "../../soul/testing.ts";
import { readBytecode } from "./python_bytecode.ts";

Deno.test("a host's Python uses the sent bytecode, which is never outdated (needs python3)", {
  ignore: findProgram("python3") === undefined,
}, async () => {
  using folder = openFolder();
  const tag = await folder.sh(`mkdir -p lib host/lib/__pycache__; echo 'print(1)' >lib/a.py
    python3 -Ec 'import py_compile, sys; py_compile.compile("lib/a.py"); print(sys.implementation.cache_tag)'`);
  const read = (wanted = tag) => readBytecode(folder.at("."), "lib/a.py", wanted);
  const file = read();
  ok(file);
  strictEqual(digestOf([file]), digestOf([]));
  for (const { path, bytes } of unpack(await pack([file]))) {
    Deno.writeFileSync(folder.at(`host/${path}`), bytes);
  }
  strictEqual(await folder.sh("cd host/lib; touch a.py; python3 -Ec 'import a'"), "1");

  const otherVersion = read("cpython-30");
  await folder.sh("echo 'print(2)' >lib/a.py; touch -t 200101010000 lib/a.py");
  deepStrictEqual([otherVersion, read()], [undefined, undefined]);
});
