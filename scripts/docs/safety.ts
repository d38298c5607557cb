// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the table of guards into the manual's page, and keeps the rest of that page. @module */

import { join } from "node:path";
import { type Guard, GUARDS, OPERATIONS } from "../../controllers/safety/guards/guards.ts";
import { ROOT } from "../tree.ts";
import { table } from "./markdown.ts";

/** Returns the page with a current table. */
export async function renderSafety(file: string): Promise<string> {
  const list = (guards: readonly Guard[]): string =>
    GUARDS.filter((guard) => guards.includes(guard)).join(", ") || "nothing";
  const rows = Object.values(OPERATIONS).map((
    { title, always, unlessBroken },
  ) => [title, list(always), list(unlessBroken)]);
  const header = ["Operation", "Always waits for", "Unless the machine is broken, also for"];
  const text = await Deno.readTextFile(join(ROOT, file));
  return text.replace(/^\| Operation .*(?:\n\|.*)*/m, () => table(header, rows));
}
