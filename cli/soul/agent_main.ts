// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The entry point of `soul apply` in a packed executable. Every run over SSH starts it on every
 * host, so it is a small bundle of its own, without the command-line parser.
 *
 * @module
 */

import { formatError } from "../../lib/base/errors.ts";
import { sanitizeConsole } from "../output_write.ts";
import { serveSession } from "./agent_session.ts";

sanitizeConsole();
if (!["soul apply", "apply"].includes(Deno.args.join(" "))) {
  console.error(`batuta: unknown command "${Deno.args.join(" ")}"`);
  Deno.exit(2);
}
serveSession().catch((error) => {
  console.error(`batuta: ${formatError(error)}`);
  Deno.exit(1);
});
