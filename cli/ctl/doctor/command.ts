// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl doctor`. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { readingCommand } from "../options.ts";

/** The command `doctor`. */
export function doctorCommand(): CommandUnknownOpts {
  return readingCommand(
    "doctor",
    "audit the server and its clusters, and print the fix of each finding; exits with 1 if one is serious",
  )
    .action(async (options) => (await import("./doctor.ts")).runDoctor(options));
}
