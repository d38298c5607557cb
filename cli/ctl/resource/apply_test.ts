// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { dirname } from "node:path";
import { listFiles } from "./apply.ts";

Deno.test("listFiles() finds the definitions in subdirectories, and nothing else there", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const template = "kind: Cluster\nname: shop\n";
    const files = {
      "shop/template.yaml": template,
      "shop/deep/class.yml": "metadata: {type: MachineClasses.omni.sidero.dev, id: a}\n",
      "shop/patch.yaml": "machine: {}\n",
      ".old/template.yaml": template,
    };
    for (const [name, text] of Object.entries(files)) {
      await Deno.mkdir(dirname(`${folder}/${name}`), { recursive: true });
      await Deno.writeTextFile(`${folder}/${name}`, text);
    }
    deepStrictEqual(
      await listFiles(folder),
      [`${folder}/shop/deep/class.yml`, `${folder}/shop/template.yaml`],
    );
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});

Deno.test("listFiles() includes symbolic links and upper-case file extensions", async () => {
  const folder = await Deno.makeTempDir();
  try {
    for (const name of ["a.yaml", "b.YML", "notes.txt"]) {
      await Deno.writeTextFile(`${folder}/${name}`, "");
    }
    await Deno.symlink("a.yaml", `${folder}/c.yaml`);
    await Deno.symlink("nowhere", `${folder}/.#a.yaml`);
    deepStrictEqual(
      await listFiles(folder),
      ["a.yaml", "b.YML", "c.yaml"].map((name) => `${folder}/${name}`),
    );
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
