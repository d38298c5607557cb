// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and validates the server's configuration file for the subcommands that need it. @module */

import { CodedError, codeOf, formatError } from "../lib/base/errors.ts";
import type { Config } from "../server/config/parse_config.ts";
import { readText } from "./input_file.ts";
import { usageError } from "./usage.ts";

/**
 * Reads and validates the server's configuration file.
 *
 * @throws CommanderError with exit code 2 if the file is unreadable or invalid. The error has
 * already been printed.
 */
export async function readConfig(path: string): Promise<Config> {
  return (await readConfigDocument(path)).config;
}

/** Like {@linkcode readConfig}, and returns the file's text too. */
export async function readConfigDocument(
  path: string,
): Promise<{ readonly config: Config; readonly document: string }> {
  const { parseConfig } = await import("../server/config/parse_config.ts");
  try {
    const document = readDocument(path);
    return { config: parseConfig(document), document };
  } catch (error) {
    if (codeOf(error) !== "invalidArgument") throw error;
    throw usageError(formatError(error));
  }
}

function readDocument(path: string): string {
  try {
    return readText(path);
  } catch (error) {
    const cause = error instanceof CodedError ? error.cause ?? error : error;
    throw new CodedError("invalidArgument", `Cannot read configuration "${path}"`, { cause });
  }
}
