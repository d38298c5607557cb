// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { readPatchFiles } from "./patch_files.ts";

const NODES = [{ id: "id-1", name: "cp-1", address: "192.0.2.1", talosVersion: "1.13.9" }];
const TEXT = "# kept\r\nmachine: {certSANs: [a]}\r\n";

Deno.test("readPatchFiles() keeps usable files in order, and names the others", () => {
  using cleanup = new DisposableStack();
  const folder = cleanup.adopt(
    Deno.makeTempDirSync(),
    (path) => Deno.removeSync(path, { recursive: true }),
  );
  const files = {
    "b.yml": TEXT,
    "a b.yaml": TEXT,
    "c.yaml.tpl": TEXT,
    "d.yaml": "machine: {token: x}",
    "e.yaml": "machine: {install: {image: r.example/installer:v1.13.9}}",
    "notes.md": "",
  };
  for (const [name, text] of Object.entries(files)) {
    Deno.writeTextFileSync(`${folder}/${name}`, text);
  }
  const read = (...values: string[]) => readPatchFiles(values, NODES);
  const file = `${folder}/b.yml`;
  const { given, skipped } = read(folder, file, `Control-Plane=@${file}`, `CP-1=${file}`);
  assert.deepEqual(given, [
    { name: "001-a-b.yaml", text: TEXT },
    { name: "002-b.yml", text: TEXT },
    { name: "003-b.yml", text: TEXT, machineType: "controlplane" },
    { name: "004-b.yml", text: TEXT, machineId: "id-1" },
  ]);
  assert.match(skipped.join(), /Go template.*machine.token.*machine.install.image/s);
  assert.throws(() => read(`${folder}/d.yaml`), /Cannot keep patch .*d.yaml/);
  assert.throws(() => read(`cp-2=${file}`), /"cp-2": write all, .* a node \(cp-1\)/);
  assert.throws(() => read(`${folder}/none.yaml`), /none.yaml/);
});
