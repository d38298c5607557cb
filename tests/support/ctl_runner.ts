// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs many `batuta ctl` commands in one process, because starting a process takes longer than
 * most commands. Each input line is a JSON list of arguments. After a command's output, the runner
 * prints a line with a NUL character and the exit code.
 *
 * @module
 */

import { stdin } from "node:process";
import { createInterface } from "node:readline";
import { formatError } from "../../lib/base/errors.ts";
import { ctlCommand } from "../../cli/ctl/command.ts";

for await (const line of createInterface({ input: stdin })) {
  Deno.exitCode = 0;
  try {
    await ctlCommand().parseAsync(JSON.parse(line), { from: "user" });
  } catch (error) {
    console.error(formatError(error));
    Deno.exitCode = 1;
  }
  console.log(`\n\0${Deno.exitCode}`);
}
