// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { converge, expect, openFolder, refuse, task } from "../testing.ts";

const CASES: [state: string, before: string, params: Record<string, string>, after: string][] = [
  ["present", "", { line: "x" }, "x\n"],
  ["present", "a", { line: "x" }, "a\nx\n"],
  ["present", "a\nb\n", { line: "x", insertafter: "a" }, "a\nx\nb\n"],
  ["present", "a\nb\n", { line: "x", insertbefore: "b" }, "a\nx\nb\n"],
  ["present", "a\nM 1\nM 2\n", { line: "x", insertbefore: "^M" }, "a\nx\nM 1\nM 2\n"],
  ["present", "a 1\nb\n", { line: "x", insertafter: "a\\s+1" }, "a 1\nx\nb\n"],
  ["present", "a\n(^.*\nb\n", { line: "x", insertafter: "(^.*" }, "a\n(^.*\nx\nb\n"],
  ["present", "a\nb\n", { line: "x", insertafter: "[main]" }, "a\nb\nx\n"],
  ["present", "a\n", { line: "x", insertbefore: "nowhere" }, "a\nx\n"],
  ["present", "\xef\xbb\xbfa\r\n", { line: "x", insertbefore: "BOF" }, "\xef\xbb\xbfx\r\na\r\n"],
  [
    "present",
    "caf\xe9\r\nP 1\r\nz",
    { line: "p $1", regexp: "(?i)^p (\\d)$" },
    "caf\xe9\r\np $1\r\nz",
  ],
  ["present", "#p\n#p\n", { line: "p", regexp: "^#p" }, "p\n#p\n"],
  ["present", "p yes\np no\n", { line: "p no", regexp: "yes" }, "p no\np no\n"],
  ["absent", "x\r\nxx\r\nx", { line: "x" }, "xx\r\n"],
  ["absent", "\xc3\xa9\nab\n", { regexp: "^.$" }, "ab\n"],
];

Deno.test("core.line changes one line and no other byte", async () => {
  using host = openFolder();
  const path = host.at("f");
  for (const [state, before, params, after] of CASES) {
    writeFileSync(path, before, "latin1");
    await converge(host, task(`line.${state}`, { path, ...params }));
    strictEqual(readFileSync(path, "latin1"), after);
  }
});

Deno.test("core.line reports why it cannot edit a file", async () => {
  using host = openFolder();
  const path = host.at("f");
  await expect(host, "ok", [task("line.absent", { path, line: "x" })]);
  await refuse(host, task("line.present", { path, line: "x" }), /set create/);
  await refuse(host, task("line.absent", { path, regexp: "(?=x)" }), /regexp_invalid/);
  writeFileSync(path, "a\nMatch User b\n");
  const before = (insertbefore: string) => task("line.present", { path, line: "x", insertbefore });
  await refuse(host, before("Match User"), /only a part of line 2/);
  await refuse(host, before("^(Match"), /"insertbefore" must be an RE2 pattern/);
  writeFileSync(path, "text", "utf16le");
  await refuse(host, task("line.present", { path, line: "x" }), /UTF-16/);
});

Deno.test("core.block adds, updates and removes only its own lines", async () => {
  using host = openFolder();
  const path = host.at("f");
  const params = { path, marker: "; {mark} app" };
  const present = (block: string) => task("block.present", { ...params, block, insertafter: "a" });
  await refuse(host, present("x"), /set create/);
  await expect(host, "ok", [task("block.absent", params)]);
  writeFileSync(path, "a\r\ncaf\xe9", "latin1");
  await converge(host, present("x\n\ny\n"));
  await converge(host, present("x\r\nz"));
  strictEqual(readFileSync(path, "latin1"), "a\r\n; BEGIN app\r\nx\r\nz\r\n; END app\r\ncaf\xe9");
  await refuse(host, present("; END app"), /own marker/);
  await converge(host, task("block.absent", params));
  strictEqual(readFileSync(path, "latin1"), "a\r\ncaf\xe9");
  for (const marks of ["BEGIN", "END", "END BEGIN", "BEGIN BEGIN", "BEGIN END BEGIN END"]) {
    writeFileSync(path, marks.split(" ").map((mark) => `; ${mark} app\nmine\n`).join(""));
    await refuse(host, present("x"), /markers_damaged/);
  }
});
