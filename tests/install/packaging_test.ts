// SPDX-License-Identifier: AGPL-3.0-or-later
// @lock host-network shared

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { fileURLToPath } from "node:url";
import {
  bundleProgram,
  compile,
  compilerFlags,
  probe,
  writeCompilerInput,
} from "../../scripts/compile.ts";
import { PERMISSIONS } from "../../cli/runtime_flags.js";
import { checkImage } from "./image.ts";
import { checkRpm } from "./rpm.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { visitLab } from "./web_interface.ts";
import { writeExecutable } from "../support/program.ts";
import { fullTest, WITH_FULL_TIER } from "../support/full_tier.ts";

const PROGRAM = fileURLToPath(new URL("packaging_program.ts", import.meta.url));

/** Far more than a machine needs to install and boot in the lab, in seconds. */
const LAB_DEADLINE_S = 300;

/** The packer makes executables only for Linux. */
const elsewhere = Deno.build.os !== "linux";

Deno.test({
  name: "compile() packs workers, SQLite, sockets, assets and arguments into one file",
  ignore: elsewhere,
  async fn() {
    const folder = await Deno.makeTempDir();
    try {
      const out = `${folder}/program`;
      strictEqual(await compile({ main: PROGRAM, out, way: "pack" }), "packer");
      // All user arguments must reach the program, even those that look like `deno` flags.
      const args = [folder, "--version", "-A", "--allow-run"];
      deepStrictEqual(JSON.parse(await probe(out, args)), {
        args: args.slice(1),
        asset: "text of an asset",
        datagram: "datagram",
        permissions: {
          net: "granted",
          read: "granted",
          write: "granted",
          env: "granted",
          run: "granted",
          ffi: "granted",
          // A permission that was not granted stays in the state "prompt"; the program never
          // prompts.
          sys: "prompt",
        },
        rows: 1,
        stream: "stream",
        updateCheck: "1",
      });
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});

Deno.test({
  name: "compile() bakes the permissions in",
  ignore: elsewhere,
  async fn() {
    const folder = await Deno.makeTempDir();
    try {
      const out = `${folder}/program`;
      const permissions = PERMISSIONS.filter((flag) => flag !== "--allow-net");
      await compile({ main: PROGRAM, out, way: "pack", permissions });
      await rejects(probe(out, [folder]), /NotCapable: Requires net access/);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});

Deno.test({
  name: "an executable starts although its file has just been replaced",
  ignore: elsewhere,
  async fn() {
    const folder = await Deno.makeTempDir();
    try {
      const out = `${folder}/batuta`;
      await writeExecutable(out);
      const script = 'exec 9<"$0" && cp "$0" "$0.new" && mv "$0.new" "$0" && /dev/fd/9 --version';
      match(await runProgram("sh", ["-c", script, out]), /^batuta \d/);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});

Deno.test({
  name: "the packed lab brings a cluster up with nothing in its environment",
  ignore: elsewhere,
  async fn(t) {
    const folder = await Deno.makeTempDir();
    try {
      const out = `${folder}/batuta`;
      await writeExecutable(out);
      const command = new Deno.Command(out, {
        args: [
          ...["lab", "--no-download", "--once", "--machines", "1", "--api-bind", "127.0.0.1:0"],
          ...["--timeout", String(LAB_DEADLINE_S)],
        ],
        clearEnv: true,
        cwd: folder,
        stdin: "null",
        signal: AbortSignal.timeout(1000 * LAB_DEADLINE_S + 10_000),
      });
      const { code, stdout, stderr } = await command.output();
      const text = new TextDecoder().decode(stdout);
      strictEqual(code, 0, `${text}\n${new TextDecoder().decode(stderr)}`);
      match(text, /^cluster "lab" is running$/m);
      await visitLab([out]);
      if (!WITH_FULL_TIER) return;
      await t.step({
        name: "the container image (needs root, umoci and helm)",
        ignore: Deno.uid() !== 0 || !["umoci", "helm", "ip"].every(hasProgram),
        fn: () => checkImage(out, `${folder}/image`),
      });
      await t.step({
        name: "the RPM package (needs root and rpmbuild)",
        ignore: Deno.uid() !== 0 || !hasProgram("rpmbuild"),
        fn: () => checkRpm(out, `${folder}/rpm`),
      });
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  },
});

/** Starts the launcher as the runtime of `deno compile` does, with the archive as an embedded file. */
const COMPILED_START = `
import { openEmbeddedFile } from "${
  import.meta.resolve("../../lib/base/testing_embedded_file.ts")
}";
Object.defineProperty(Deno, "build", { value: { ...Deno.build, standalone: true } });
const { openSync } = Deno;
Deno.openSync = (path, options) =>
  String(path) === import.meta.resolve("./bundles")
    ? openEmbeddedFile(Deno.readFileSync(path))
    : openSync(path, options);
await import("./main.js");
`;

// `deno compile` needs a download, so this runs its input with the flags that it would embed.
fullTest("the input of deno compile runs ctl, the lab and its web interface", async () => {
  const folder = await Deno.makeTempDir();
  try {
    const main = fileURLToPath(new URL("../../main.ts", import.meta.url));
    await writeCompilerInput(folder, await bundleProgram(main));
    await Deno.writeTextFile(`${folder}/start.js`, COMPILED_START);
    const flags = ["run", "--no-config", ...compilerFlags(), `${folder}/start.js`];
    match(await probe(Deno.execPath(), [...flags, "ctl", "--help"]), /^Usage: batuta ctl/);
    await visitLab([Deno.execPath(), ...flags]);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
});
