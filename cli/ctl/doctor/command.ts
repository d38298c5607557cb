// SPDX-License-Identifier: AGPL-3.0-or-later

/** Declares `batuta ctl doctor`. @module */

import { type CommandUnknownOpts, Option } from "@commander-js/extra-typings";
import { serverCommand } from "../options.ts";

/** The command `doctor`. */
export function doctorCommand(): CommandUnknownOpts {
  return serverCommand(
    "doctor",
    "audit the server and its clusters, and print the fix of each finding; exits with 1 if one is serious",
  )
    .addOption(
      new Option("-o, --output <format>", "output format").choices(["text", "json"]).default(
        "text",
      ),
    )
    .action(async (options) => (await import("./doctor.ts")).runDoctor(options));
}
