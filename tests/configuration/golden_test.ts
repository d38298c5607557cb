// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the machine configuration tests against the golden files in Talos's public Go module, for
 * checkouts that do not have the recordings.
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import { listFiles, ROOT } from "../../scripts/tree.ts";

/** The release whose files are those that the tests were written for. */
const MODULE = "github.com/siderolabs/talos/pkg/machinery@v1.15.0";

/** Maps the folder names that the tests use to the module's folders under `config/`. */
const FOLDERS: Readonly<Record<string, string>> = {
  strategic: "types/v1alpha1/testdata/strategic",
  configpatcher: "configpatcher/testdata",
  configdiff: "configdiff/testdata",
  loader: "configloader/testdata",
  secrets: "generate/secrets/testdata",
  "types/extensions": "types/runtime/extensions/testdata",
  ...Object.fromEntries(
    "block cluster cri etcd hardware hypervisor k8s meta network runtime security siderolink storage"
      .split(" ")
      .map((group) => [`types/${group}`, `types/${group}/testdata`]),
  ),
};

/** The module's directory, which Go downloads once; `undefined` if that fails. */
async function findModule(): Promise<string | undefined> {
  try {
    const { success, stdout } = await new Deno.Command("go", {
      args: ["mod", "download", "-json", MODULE],
      stderr: "null",
    }).output();
    return success ? JSON.parse(new TextDecoder().decode(stdout)).Dir : undefined;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

/** Builds the folder that the tests read, from symlinks into the module. */
async function layOut(folder: string, module: string): Promise<void> {
  const link = (to: string, from: string): Promise<void> =>
    Deno.symlink(join(module, "config", from), join(folder, "talos", to));
  await Deno.mkdir(join(folder, "talos/types"), { recursive: true });
  await Deno.mkdir(join(folder, "talos/stability"));
  for (const [to, from] of Object.entries(FOLDERS)) await link(to, from);
  const stability = "types/v1alpha1/testdata/stability";
  for await (const { name } of Deno.readDir(join(module, "config", stability))) {
    await link(`stability/${name}`, `${stability}/${name}`);
  }
}

/** Loading the other files would take most of the time. */
function listGoldenTests(): string[] {
  return listFiles().filter((file) =>
    /^talos\/config\/.*_test\.ts$/.test(file) &&
    Deno.readTextFileSync(join(ROOT, file)).includes("goldenTest")
  );
}

const module = await findModule();

Deno.test({
  name: `configurations are those of Talos's golden files${
    module === undefined ? " (skipped: Go cannot bring its module)" : ""
  }`,
  ignore: module === undefined,
  async fn() {
    const folder = await Deno.makeTempDir();
    try {
      await layOut(join(folder, "data"), module ?? "");
      const { success, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
        args: ["test", "--allow-all", "--no-check", "--filter=golden", ...listGoldenTests()],
        cwd: ROOT,
        env: { BATUTA_RECORDINGS: folder, NO_COLOR: "1" },
      }).output();
      const text = new TextDecoder().decode(stdout);
      assert.ok(success, text.slice(-4000) + new TextDecoder().decode(stderr));
      assert.match(text, /generateConfig\(\) gives the golden worker of contract 1\.14 \.\.\. ok/);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});
