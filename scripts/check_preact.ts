// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that no module outside `ui/` reaches Preact. Its types declare the DOM's globals, which
 * would then pass the type check of the server.
 *
 * @module
 */

import type { Edge } from "./module_graph.ts";
import type { Finding } from "./tree.ts";

/** Finds the imports from outside `ui/` of a module that needs Preact, even for a type. */
export function findPreactLeaks(edges: readonly Edge[]): Finding[] {
  const importers = Map.groupBy(edges.filter(({ from }) => from.startsWith("ui/")), ({ to }) => to);
  const reached = new Set(importers.keys().filter((to) => /^npm:(?:preact|react)\b/.test(to)));
  for (const file of reached) for (const { from } of importers.get(file) ?? []) reached.add(from);
  return edges.filter(({ from, to }) => !from.startsWith("ui/") && to.startsWith("ui/"))
    .filter(({ to }) => reached.has(to))
    .map(({ from, to, line }) => ({ file: from, line, message: `"${to}" needs Preact` }));
}
