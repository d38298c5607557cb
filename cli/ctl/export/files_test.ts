// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, throws } from "node:assert/strict";
import { checkDirectory, readExportedIds } from "./files.ts";
import { fileNamer } from "./generation.ts";

Deno.test("an export overwrites only an empty directory or an export of the same cluster", () => {
  using cleanup = new DisposableStack();
  const root = cleanup.adopt(
    Deno.makeTempDirSync(),
    (it) => Deno.removeSync(it, { recursive: true }),
  );
  const refuses = (...args: Parameters<typeof checkDirectory>) =>
    throws(() => checkDirectory(...args), { code: "alreadyExists" });
  checkDirectory(`${root}/new`, "prod");
  Deno.writeTextFileSync(`${root}/.export.yaml.1`, "left by an interrupted write");
  checkDirectory(root, "prod");
  Deno.writeTextFileSync(`${root}/notes.txt`, "");
  refuses(root, "prod");
  refuses(`${root}/notes.txt`, "prod");

  Deno.writeTextFileSync(
    `${root}/export.yaml`,
    "cluster: prod\nid: first\nmachines:\n  - uuid: a\n",
  );
  checkDirectory(root, "prod", "first");
  refuses(root, "edge");
  refuses(root, "prod", "a later cluster of that name");
  deepStrictEqual([readExportedIds(root), readExportedIds(`${root}/new`)], [["a"], []]);
});

Deno.test("each machine gets a file of its own inside the export, whatever its host name", () => {
  const nameOf = fileNamer();
  deepStrictEqual(
    [nameOf("a", "Node"), nameOf("b", "node"), nameOf("a", "other"), nameOf("c", "../../etc/x")],
    ["node", "node-2", "node", "_._.._etc_x"],
  );
});
