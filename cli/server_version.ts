// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta version`, which can also read a server's configuration. It is separate from the shared
 * command, so that the agent does not contain the server's code.
 *
 * @module
 */

import type { Command } from "commander";
import { SOURCE_URL } from "../lib/base/version.ts";
import { versionCommand } from "./version.ts";

/** The command `version`, with the option `--config`. */
export function serverVersionCommand(): Command {
  return versionCommand(async ({ config }: { config?: string }) =>
    config === undefined
      ? SOURCE_URL
      : (await (await import("./config_file.ts")).readConfig(config)).api.sourceUrl
  ).option("--config <file>", "also print the source URL of this server configuration");
}
