// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock host-network shared

import { deepStrictEqual, match } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { VERSION } from "../../lib/base/version.ts";
import { ROOT } from "../../scripts/tree.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { visitLab } from "./web_interface.ts";

/** A one-machine lab without downloads or fixed ports. */
const LAB = [
  ...["lab", "--no-download", "--once", "--machines", "1", "--api-bind", "127.0.0.1:0"],
  // For a machine that is busy with something else.
  ...["--timeout", "500"],
];

/** Provides a clone, which excludes uncommitted changes, and an empty working folder. */
async function withFolders(
  test: (folders: { readonly clone: string; readonly elsewhere: string }) => Promise<void>,
): Promise<void> {
  const folder = await Deno.makeTempDir();
  try {
    const [clone, elsewhere] = [`${folder}/clone`, `${folder}/elsewhere`];
    await runProgram("git", ["clone", "--quiet", "--depth", "1", `file://${ROOT}`, clone]);
    await Deno.mkdir(elsewhere);
    await test({ clone, elsewhere });
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

const ignore = !hasProgram("npm") || !hasProgram("git");

Deno.test({
  name: "the npm package runs the lab outside of the checkout",
  ignore,
  fn: () =>
    withFolders(async ({ clone, elsewhere }) => {
      const packing = ["task", "--quiet", "package:npm", "--out", "."];
      const file = (await runProgram(Deno.execPath(), packing, { cwd: clone })).trim();
      const prefix = `${elsewhere}/global`;
      await runProgram("npm", ["install", "--global", "--prefix", prefix, `${clone}/${file}`]);
      match(
        await runProgram(`${prefix}/bin/batuta`, ["version"]),
        new RegExp(`^batuta ${VERSION} `),
      );
      match(await runProgram(`${prefix}/bin/batutactl`, ["version", "--client"]), /^Client: /);
      const importing = ["-e", 'import("batuta/client").then((m) => console.log(m.createClient))'];
      match(await runProgram("node", importing, { cwd: `${prefix}/lib` }), /Function/);
      // Use an empty cache, so that the lab must fetch everything.
      await visitLab([`${prefix}/bin/batuta`], { DENO_DIR: `${elsewhere}/cache` });
      const built = readdirSync(`${prefix}/lib/node_modules/batuta/dist`);
      deepStrictEqual(built, ["ui.json"], "the lab has built the interface again");
      const example = `${prefix}/lib/node_modules/batuta/docs/examples/hello`;
      await runProgram(`${prefix}/bin/soul-lint`, ["--strict", example]);
      const applying = ["apply", example, "--input", `root=${elsewhere}/site`];
      match(await runProgram(`${prefix}/bin/soulctl`, applying), /^6 changed, 0 ok, 0 failed/m);
      // Use a relative path: npx treats an absolute path as a program.
      const packed = ["--yes", `../clone/${file}`, ...LAB];
      match(await runProgram("npx", packed, { cwd: elsewhere }), /^cluster "lab" is running$/m);
    }),
});

Deno.test({
  name: "npm installs the program from a git repository",
  ignore,
  fn: () =>
    withFolders(async ({ clone, elsewhere }) => {
      const prefix = `${elsewhere}/global`;
      await runProgram("npm", ["install", "--global", "--prefix", prefix, `git+file://${clone}`]);
      match(
        await runProgram(`${prefix}/bin/batuta`, ["version"]),
        new RegExp(`^batuta ${VERSION} `),
      );
      match(await runProgram(`${prefix}/bin/batuta`, [...LAB, "--auth"]), /^ +batuta ctl login /m);
      await visitLab([`${prefix}/bin/batuta`]);
      const started = ["--yes", `git+file://${clone}`, "version"];
      match(
        await runProgram("npx", started, { cwd: elsewhere }),
        new RegExp(`^batuta ${VERSION} `),
      );
    }),
});
