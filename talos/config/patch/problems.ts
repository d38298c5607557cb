// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates a user's config patch as the server does, and maps each error to a line.
 *
 * @module
 */

import { detailOf, formatError } from "../../../lib/base/errors.ts";
import type { YamlNode } from "../../../lib/lang/yaml/node.ts";
import { parseConfigText } from "../config_text.ts";
import { checkUserPatch, type PatchFinding } from "./forbidden.ts";

/** An error in a patch. Line and column count from 1. */
export interface PatchProblem {
  readonly message: string;
  readonly line?: number | undefined;
  readonly column?: number | undefined;
}

/** Returns the errors of a patch. An empty text has none. */
export function patchProblems(text: string, talosVersion?: string): PatchProblem[] {
  try {
    if (text.trim() !== "") checkUserPatch(text, talosVersion);
    return [];
  } catch (error) {
    const findings = detailOf(error, "findings") as readonly PatchFinding[] | undefined;
    if (!findings?.length) {
      const [line, column] = ["line", "column"].map((name) =>
        Number(detailOf(error, name)) || undefined
      );
      return [{ message: String(detailOf(error, "problem") ?? formatError(error)), line, column }];
    }
    return findings.map(({ message, line, name = "" }) => ({
      message,
      line: line ?? lineOf(text, name),
    }));
  }
}

/** Returns the line of a field (by path) or of a document (by kind). */
function lineOf(text: string, name: string): number | undefined {
  const parsed = parseConfigText(text);
  const [offset] = parsed.roots.flatMap(({ node }) => offsetOf(node, name.split(".")) ?? []);
  return offset === undefined ? undefined : parsed.position(offset).line;
}

function offsetOf(node: YamlNode, [step, ...rest]: readonly string[]): number | undefined {
  if (node.kind !== "map") return undefined;
  const entry = node.entries.find(({ key, value }) =>
    key === step || key === "kind" && value.kind === "scalar" && value.text === step
  );
  return entry === undefined || rest.length === 0 ? entry?.keyOffset : offsetOf(entry.value, rest);
}
