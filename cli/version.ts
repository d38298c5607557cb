// SPDX-License-Identifier: AGPL-3.0-or-later

/** The command `version`: prints the versions of Batuta and Deno, and the source URL. @module */

import { Command } from "commander";
import { SOURCE_URL, VERSION } from "../lib/base/version.ts";

/** The command `version`. `readSourceUrl` receives the options that the caller has added. */
export function versionCommand<Options>(
  readSourceUrl: (options: Options) => string | Promise<string> = () => SOURCE_URL,
): Command {
  return new Command("version")
    .description("print the version")
    .action(async (options: Options) => {
      const source = await readSourceUrl(options);
      console.log(`batuta ${VERSION} (deno ${Deno.version.deno})`);
      if (source !== "") console.log(`source: ${source}`);
    });
}
