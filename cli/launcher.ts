// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The first module of every executable. It runs the bundle of the role that the command line
 * selects, so a process holds no code of other roles. It loads no `node:` module, because each
 * would delay every command.
 *
 * @module
 */

import {
  BUNDLES,
  type Bundles,
  openArchive,
  runBundle,
  WHOLE_PROGRAM,
} from "../lib/base/bundles.ts";
import { roleOf } from "./roles.ts";

/**
 * An upgrade, or a push to another host with the same home folder, may replace the file during the
 * start. Linux then marks the path, and `/proc/self/exe` needs all permissions.
 */
function findExecutable(): string {
  return Deno.execPath().replace(/ \(deleted\)$/, "");
}

function openBundles(): Bundles {
  // `deno compile` embeds the archive as a file, and the packer appends it to the executable.
  const path = Deno.build.standalone ? new URL("bundles", import.meta.url) : findExecutable();
  // The file stays open: permissions are revoked later, and an upgrade may replace it at this path.
  const { read } = openArchive(Deno.openSync(path));
  return { meta: { url: import.meta.url, main: true }, read };
}

/** The same as `process.argv0`, which would load `node:process`. */
function readArgv0(): string {
  const internals = Reflect.get(Deno, Reflect.get(Deno, "internal"));
  return internals.__nodeBootstrapArgs?.argv0 ?? Reflect.get(globalThis, "process").argv0;
}

function loadRole(): readonly [name: string, code: Uint8Array<ArrayBuffer>] {
  try {
    const bundles = openBundles();
    Reflect.set(globalThis, BUNDLES, bundles);
    for (const name of [roleOf(readArgv0(), Deno.args), WHOLE_PROGRAM]) {
      const code = bundles.read(name);
      if (code !== undefined) return [name, code];
    }
    throw new Error(`the bundle "${WHOLE_PROGRAM}" is missing`);
  } catch (error) {
    console.error(
      `batuta: Cannot load the program from its executable: ${Object(error).message}. ` +
        "The file must be readable, complete and not stripped: install it again",
    );
    Deno.exit(127);
  }
}

await runBundle(...loadRole());
