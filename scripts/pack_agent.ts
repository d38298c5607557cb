// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Packs an executable that contains only `soul apply`. `soulctl` uploads it to hosts when `soulctl`
 * itself runs from sources, as in the npm package.
 *
 * Usage: `pack_agent.ts FILE`
 *
 * @module
 */

import { archiveOf, WHOLE_PROGRAM } from "../lib/base/bundles.ts";
import { PERMISSIONS, UNSTABLE } from "../cli/runtime_flags.js";
import { AGENT_MAIN, bundleWithLauncher } from "./bundle.ts";
import { packExecutable } from "./pack.ts";

if (import.meta.main) {
  const [file] = Deno.args;
  if (file === undefined) throw new Error("Usage: pack_agent.ts FILE");
  const { launcher, bundles } = await bundleWithLauncher({ [WHOLE_PROGRAM]: AGENT_MAIN });
  const executable = packExecutable({
    runtime: await Deno.readFile(Deno.execPath()),
    program: new TextEncoder().encode(launcher),
    flags: [...PERMISSIONS, ...UNSTABLE],
  });
  await Deno.writeFile(file, ReadableStream.from([executable, ...archiveOf(bundles)]), {
    mode: 0o755,
  });
}
