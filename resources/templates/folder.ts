// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which files of a folder are cluster templates and resources. Git sources and the commands
 * that take a folder share it. Other YAML files, such as patches and manifests, count only through
 * a template, and unrelated files need not be valid YAML.
 *
 * @module
 */

import ignore from "ignore";
import { CodedError } from "../../lib/base/errors.ts";
import { decodeLeniently, decodeText } from "../../lib/base/text_encoding.ts";
import { fieldOf, isSops, mayHideDefinition } from "../../lib/lang/sops/detect.ts";
import type { YamlNode, YamlText } from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import { isTemplate, looksLikeDefinition } from "./parse.ts";

/** A directory or file, and patterns as in `.gitignore` that are relative to it. */
export interface FileSelection {
  readonly path: string;
  readonly include: readonly string[];
  readonly exclude: readonly string[];
}

/** A tree of files, whose paths have forward slashes. */
export interface Folder {
  /**
   * The sorted files below a path, without the names that start with a dot.
   *
   * @param isExcluded Skips a file, or a directory, whose path then ends with a slash.
   */
  list(path: string, isExcluded?: (path: string) => boolean): string[];
}

/** What a YAML file defines. `lines` has the line of each resource. */
export type FileContent =
  & { readonly text: string }
  & ({ readonly kind: "template" | "other" } | { kind: "resources"; readonly lines: number[] });

/** Whether a file has the name of a YAML file. */
export function isYaml(file: string): boolean {
  return /\.ya?ml$/i.test(file);
}

/** The YAML files to read. A path that is a file is read whatever the patterns are. */
export function selectFiles(folder: Folder, { path, include, exclude }: FileSelection): string[] {
  const matcherOf = (patterns: readonly string[]) => {
    const rules = ignore({ ignorecase: false, allowRelativePaths: true }).add(patterns);
    return (file: string) => rules.ignores(file.slice(path === "" ? 0 : path.length + 1));
  };
  const isIncluded = matcherOf(include);
  return folder.list(path, exclude.length > 0 ? matcherOf(exclude) : undefined).filter((file) =>
    isYaml(file) && (include.length === 0 || file === path || isIncluded(file))
  );
}

/** Other tools have files with a `metadata.id` or a `metadata.type` too. */
function isResource(node: YamlNode): boolean {
  if (node.kind !== "map" || fieldOf(node, "apiVersion") !== undefined) return false;
  const { length } = ["type", "id"].filter((key) => fieldOf(fieldOf(node, "metadata"), key));
  return length === 2 || length === 1 && fieldOf(node, "spec") !== undefined;
}

function parseFile(bytes: Uint8Array, file: string): { text: string; yaml?: YamlText } {
  try {
    const text = decodeText(bytes, file, { keepsUtf8Bom: true });
    return isTemplate(text) ? { text } : { text, yaml: parseYaml(text) };
  } catch (error) {
    if (!(error instanceof CodedError) || looksLikeDefinition(decodeLeniently(bytes))) throw error;
    throw new CodedError(error.code, error.message, {
      details: { ...error.details, isUnrelated: true },
    });
  }
}

/**
 * Tells what a selected file is.
 *
 * @throws CodedError if it is not YAML, or is encrypted as a whole. The detail `isUnrelated` is set
 * unless the file looks like a template or a resource, and `isEncrypted` for the latter fault.
 */
export function classifyFile(bytes: Uint8Array, file: string): FileContent {
  const { text, yaml } = parseFile(bytes, file);
  if (yaml === undefined) return { kind: "template", text };
  const lines = yaml.roots.flatMap(({ node }) => node.kind === "seq" ? node.items : [node])
    .filter(isResource)
    .map(({ offset }) => yaml.position(offset).line);
  if (lines.length > 0 && isSops(text) || mayHideDefinition(text)) {
    throw new CodedError(
      "invalidArgument",
      "SOPS can encrypt only the files that a template names, not the template or resources",
      // The type of a fully encrypted file is unknown, and the file may belong to another tool.
      { details: { isUnrelated: !looksLikeDefinition(text), isEncrypted: true } },
    );
  }
  return lines.length === 0 ? { kind: "other", text } : { kind: "resources", text, lines };
}
