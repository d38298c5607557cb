// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { writeYaml } from "../../../lib/lang/yaml/write.ts";
import { replacePrivateFile } from "../../replace_file.ts";
import { mergeTalosconfig, readTalosconfig } from "./talosconfig.ts";

const OURS = { endpoints: ["https://here"], cluster: "one" };
const FETCHED = { context: "b", contexts: { b: OURS } };

function merge(text: string, force = false) {
  const written = writeYaml(mergeTalosconfig(readTalosconfig(text, "f"), FETCHED, force));
  return structuredClone(readTalosconfig(written, "f"));
}

Deno.test("mergeTalosconfig() accepts files without contexts", () => {
  for (const text of ["", "# none\r\n", "---\n", 'context: ""\r\ncontexts:\r\n']) {
    deepStrictEqual(merge(text), FETCHED);
  }
});

Deno.test("mergeTalosconfig() keeps a context with other endpoints, and adds one numbered context", () => {
  const other = { endpoints: ["there"], key: "a2V5", later: { key: "007" } };
  const text = JSON.stringify({ context: "b", contexts: { b: other } });
  const merged = { context: "b-1", contexts: { b: other, "b-1": OURS } };
  deepStrictEqual(merge(text), merged);
  deepStrictEqual(merge(JSON.stringify(merged)), merged);
  deepStrictEqual(merge(text, true), FETCHED);
});

Deno.test("mergeTalosconfig() updates a matching context and keeps the user's nodes", () => {
  const text = JSON.stringify({ contexts: { b: { ...OURS, ca: "old", nodes: ["cp"] } } });
  deepStrictEqual(merge(text).contexts, { b: { ...OURS, nodes: ["cp"] } });
});

Deno.test("readTalosconfig() rejects files that are not talosconfigs", () => {
  for (
    const text of [
      "a: [",
      "words",
      "machine: {}",
      "kind: Config\ncontexts: []",
      "context: a\n---\ncontext: b",
    ]
  ) {
    throws(() => readTalosconfig(text, "f"), /Cannot read talosconfig "f"/, text);
  }
});

Deno.test("replacePrivateFile() creates parent folders, follows a symbolic link and rejects a folder", () => {
  const home = Deno.makeTempDirSync();
  try {
    replacePrivateFile(`${home}/a/config`, "old");
    Deno.symlinkSync(`${home}/a/config`, `${home}/link`);
    replacePrivateFile(`${home}/link`, "new");
    strictEqual(Deno.readTextFileSync(`${home}/a/config`), "new");
    strictEqual([...Deno.readDirSync(`${home}/a`)].length, 1);
    throws(() => replacePrivateFile(`${home}/a`, ""), /Cannot write file/);
  } finally {
    Deno.removeSync(home, { recursive: true });
  }
});
