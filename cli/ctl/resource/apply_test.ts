// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { dirname, join } from "node:path";
import { CLUSTER, CONTROL_PLANE } from "../../../resources/templates/testing.ts";
import { findTemplates } from "../template/files.ts";
import { readInput } from "./apply.ts";

const classOf = (id: string): string =>
  `metadata: {type: MachineClasses.omni.sidero.dev, id: ${id}}\nspec: {matchlabels: [a]}\n`;

async function createFolder(files: Readonly<Record<string, string>>) {
  const path = await Deno.makeTempDir();
  for (const [name, text] of Object.entries(files)) {
    await Deno.mkdir(dirname(join(path, name)), { recursive: true });
    await Deno.writeTextFile(join(path, name), text);
  }
  /** The clusters and the IDs of the resources that `apply` would write. */
  const read = async (patterns: { include?: string[]; exclude?: string[] } = {}) => {
    const { templates, documents } = await readInput({ file: [path], ...patterns });
    return [
      ...templates.map(({ cluster }) => cluster),
      ...documents.map((each) => each.metadata.id),
    ];
  };
  return { path, read, [Symbol.asyncDispose]: () => Deno.remove(path, { recursive: true }) };
}

Deno.test("a folder has the definitions that a git source would find, with the same patterns", async () => {
  await using folder = await createFolder({
    "shop/template.yaml": `${CLUSTER}patches: [{file: ../patch.yaml}]\n${CONTROL_PLANE}`,
    "shop/deep/class.YML": classOf("deep"),
    "shop/chart.yaml": "{{ not: [yaml",
    "patch.yaml": "machine: {sysctls: {a: b}}\n",
    "kustomization.yaml": "resources: []\n",
    "old/template.yaml": CLUSTER.replace("name: c", "name: old") + CONTROL_PLANE,
    ".hidden/class.yaml": classOf("hidden"),
    ".class.yaml": classOf("hidden"),
    "class.txt": classOf("linked"),
  });
  await Deno.symlink("class.txt", join(folder.path, "link.yaml"));
  await Deno.symlink("nowhere", join(folder.path, ".#link.yaml"));
  deepStrictEqual(await folder.read(), ["old", "c", "linked", "deep"]);
  deepStrictEqual(await folder.read({ exclude: ["old/,link.*"] }), ["c", "deep"]);
  deepStrictEqual(await folder.read({ include: ["template.yaml"] }), ["old", "c"]);
  deepStrictEqual(
    findTemplates({ file: [folder.path], exclude: ["old"] }).map(({ path }) => path),
    [join(folder.path, "shop/template.yaml")],
  );
});

Deno.test("a resource with a typo in a subfolder is an error, and is not skipped", async () => {
  for (const text of [classOf("a").replace("metadata", "metdata"), `${classOf("a")}{`]) {
    await using folder = await createFolder({ "b.yaml": classOf("b"), "a/a.yaml": text });
    await rejects(folder.read(), /a\.yaml/);
  }
});
