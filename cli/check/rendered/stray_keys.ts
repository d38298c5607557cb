// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the files that were rendered with other secrets than the rest of their cluster. @module */

import { MAIN_KIND } from "../../../talos/config/schema/schema.ts";
import { pickText } from "../../../talos/config/validate/checks.ts";
import type { RenderedFile } from "./files.ts";
import type { MatchedNode } from "./match.ts";

function textOf({ documents }: RenderedFile, wanted: string, path: string): string {
  return pickText(documents.find(({ kind }) => kind === wanted)?.value, path);
}

function caOf(file: RenderedFile): string {
  return textOf(file, MAIN_KIND, "machine.ca.crt");
}

function endpointOf(file: RenderedFile): string {
  return textOf(file, "KubeClusterConfig", "endpoint") ||
    textOf(file, MAIN_KIND, "cluster.controlPlane.endpoint");
}

/**
 * Nodes that share a Talos CA in the base must still share one: the same, or else the most frequent.
 * A new file must have that of the files with its endpoint, if those agree.
 */
export function findStrayFiles(
  matches: ReadonlyMap<MatchedNode, RenderedFile>,
  added: readonly RenderedFile[],
): Set<RenderedFile> {
  const strays = new Set<RenderedFile>();
  const byEndpoint = new Map<string, Set<string>>();
  for (const [old, pairs] of Map.groupBy(matches, ([{ file }]) => file && caOf(file))) {
    const files = pairs.map(([_node, file]) => file);
    const byCa = [...Map.groupBy(files, caOf)].sort(([, a], [, b]) => b.length - a.length);
    const [usual = ""] = byCa.find(([ca]) => ca === old) ?? byCa[0] ?? [];
    for (const file of files) {
      if (caOf(file) !== usual) strays.add(file);
      byEndpoint.getOrInsert(endpointOf(file), new Set()).add(usual);
    }
  }
  for (const file of added) {
    const usual = byEndpoint.get(endpointOf(file));
    if (usual?.size === 1 && caOf(file) !== "" && !usual.has(caOf(file))) strays.add(file);
  }
  return strays;
}
