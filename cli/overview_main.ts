// SPDX-License-Identifier: AGPL-3.0-or-later

/** The entry point of `batuta --help` in an executable. @module */

import { runSubcommand } from "./run.ts";

void runSubcommand({}, Deno.args);
