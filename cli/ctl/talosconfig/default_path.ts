// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the talosconfig where `talosctl` looks for it. @module */

import { isAbsolute, join } from "node:path";
import { homeVariable, HOST, inHome } from "../../platform.ts";
import { usageError } from "../../usage.ts";

/** @param option The option that names another file. */
export function defaultTalosconfigPath(option: string): string {
  const named = Deno.env.get("TALOSCONFIG");
  if (named) return named;
  const own = Deno.env.get("TALOS_HOME") ?? "";
  if (isAbsolute(own)) return join(own, "config");
  const path = inHome(HOST, ".talos", "config");
  if (path !== undefined) return path;
  throw usageError(
    `neither TALOSCONFIG nor ${homeVariable(HOST)} is set; specify a file with ${option}`,
  );
}
