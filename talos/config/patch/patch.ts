// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies patches to a machine configuration: strategic merge patches, and JSON 6902 patches where
 * the configuration is a single document.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { isNull } from "../../../lib/lang/yaml/resolve.ts";
import {
  arrangeDocuments,
  type ConfigModel,
  documentId,
  encodeConfig,
  loadConfigWith,
  type LoadOptions,
  loadOptionsFor,
  loadRoots,
  type ModelDocument,
  refuseUnknownDocuments,
} from "../config_load.ts";
import {
  applyJsonPatch,
  EMPTY_PATCH,
  type JsonOperation,
  parseJsonOperations,
  parseYamlOperations,
  USE_STRATEGIC,
} from "./json_patch.ts";
import { mergeStruct } from "./merge.ts";
import { applyDelete, type DeleteSelector, extractDeletes } from "./delete.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import {
  type MapNode,
  StepBudget,
  type YamlNode,
  type YamlText,
} from "../../../lib/lang/yaml/node.ts";
import { parseConfigText } from "../config_text.ts";

/** A parsed patch. */
export type ConfigPatch =
  | { readonly form: "strategic"; readonly parts: readonly StrategicPart[] }
  | { readonly form: "json"; readonly operations: readonly JsonOperation[] };

/** A step of a strategic patch. */
export type StrategicPart =
  | { readonly kind: "merge"; readonly document: ModelDocument }
  | { readonly kind: "delete"; readonly selector: DeleteSelector };

/**
 * Applies patches in their order; the last one wins.
 *
 * @throws CodedError `invalidArgument` for a patch that cannot be read or applied.
 */
export function applyPatches(
  config: string,
  patches: readonly string[],
  options: LoadOptions = {},
): string {
  return patchConfig(config, patches.map((text) => parsePatchWith(text, options)), options);
}

/**
 * Applies parsed patches to a text or a model.
 *
 * @throws CodedError `invalidArgument` for a patch that cannot be applied.
 */
export function patchConfig(
  config: string | ConfigModel,
  patches: readonly ConfigPatch[],
  options: LoadOptions = {},
): string {
  let current = config;
  for (const patch of joinJsonPatches(patches)) {
    if (patch.form === "json") {
      const text = typeof current === "string" ? current : encodeConfig(current);
      current = applyJsonPatch(text, patch.operations);
    } else {
      const model = typeof current === "string" ? loadConfigWith(current, options) : current;
      current = mergePatch(model, patch.parts);
    }
  }
  return typeof current === "string" ? current : encodeConfig(current);
}

/**
 * Parses a patch from a command line, where an empty file or an unknown name is most likely a mistake.
 *
 * @throws CodedError `invalidArgument`
 */
export function parsePatchFile(text: string): ConfigPatch {
  const patch = parsePatchWith(text, loadOptionsFor());
  if (patch.form === "strategic") refuseUnknownDocuments(text);
  if (patch.form === "strategic" || patch.operations.length > 0) return patch;
  throw new CodedError("invalidArgument", `Cannot use patch: ${EMPTY_PATCH}`);
}

/** Combines consecutive JSON patches into one. */
function joinJsonPatches(patches: readonly ConfigPatch[]): readonly ConfigPatch[] {
  const joined: ConfigPatch[] = [];
  for (const patch of patches) {
    const last = joined.at(-1);
    if (patch.form === "json" && last?.form === "json") {
      const operations = [...last.operations, ...patch.operations];
      joined[joined.length - 1] = { form: "json", operations };
    } else joined.push(patch);
  }
  return joined;
}

/**
 * Parses a patch and detects whether it is a strategic merge patch or a JSON patch.
 *
 * @throws CodedError `invalidArgument` if it is neither.
 */
export function parsePatch(text: string): ConfigPatch {
  return parsePatchWith(text, {});
}

function parsePatchWith(text: string, options: LoadOptions): ConfigPatch {
  let reason: unknown;
  try {
    const parts = parseStrategicPatch(parseConfigText(text), { ...options, allowDuplicates: true });
    return { form: "strategic", parts };
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    reason = error;
  }
  const operations = parseJsonOperations(text) ?? parseYamlOperations(text);
  if (operations !== undefined) return { form: "json", operations };
  if (text.trimStart().startsWith("[")) {
    throw new CodedError(
      "invalidArgument",
      "Cannot read patch: want a JSON list of operations (RFC 6902), because the config patch begins with a square bracket",
      {
        cause: reason,
      },
    );
  }
  throw reason;
}

/**
 * Reads a strategic patch.
 *
 * @throws CodedError `invalidArgument`
 */
export function parseStrategicPatch(
  parsed: YamlText,
  options: LoadOptions,
): readonly StrategicPart[] {
  // A document's delete directives are applied before the rest of the document is merged.
  const marks: (readonly DeleteSelector[])[] = [];
  const remains: (YamlNode | undefined)[] = [];
  const budget = new StepBudget(parsed);
  for (const { node, start } of parsed.roots) {
    if (isNull(node)) continue;
    const extraction = node.kind === "map"
      ? extractFrom(node, parsed.position(start).line, budget)
      : { selectors: [], remaining: node };
    marks.push(extraction.selectors);
    remains.push(extraction.remaining);
  }
  const nodes = remains.filter((node) => node !== undefined);
  const documents = loadParts(parsed, nodes, options)[Symbol.iterator]();
  const parts = marks.flatMap((selectors, i): StrategicPart[] => {
    const deletes = selectors.map((selector) => ({ kind: "delete" as const, selector }));
    const document = remains[i] === undefined ? undefined : documents.next().value;
    return document === undefined ? deletes : [...deletes, { kind: "merge", document }];
  });
  if (parts.length === 0) {
    const cause = new Error(EMPTY_PATCH);
    throw new CodedError("invalidArgument", "config not found", { cause });
  }
  // Deletions in the main document come before everything else.
  const isEarly = (part: StrategicPart) =>
    part.kind === "delete" && part.selector.kind === MAIN_KIND;
  return [...parts.filter(isEarly), ...parts.filter((part) => !isEarly(part))];
}

function loadParts(
  parsed: YamlText,
  nodes: readonly YamlNode[],
  options: LoadOptions,
): readonly ModelDocument[] {
  const isList = nodes.some((node) =>
    node.kind === "seq" &&
    node.items.some((item) => item.kind === "map" && item.entries.some(({ key }) => key === "op"))
  );
  try {
    return loadRoots(parsed, nodes, options);
  } catch (error) {
    if (!isList || !(error instanceof CodedError)) throw error;
    throw new CodedError(error.code, error.message, {
      cause: new Error(USE_STRATEGIC),
      details: error.details,
    });
  }
}

function extractFrom(
  node: MapNode,
  line: number,
  budget: StepBudget,
): ReturnType<typeof extractDeletes> {
  try {
    return extractDeletes(node, budget);
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    throw new CodedError(
      "invalidArgument",
      `error processing patch delete statements at line ${line}: ${error.message}`,
      { details: { line } },
    );
  }
}

/**
 * Merges a strategic patch into a configuration.
 *
 * @throws CodedError `invalidArgument`
 */
export function mergePatch(base: ConfigModel, parts: readonly StrategicPart[]): ConfigModel {
  const documents = new Map(base.map((document) => [documentId(document), document]));
  for (const part of parts) {
    if (part.kind === "delete") deletePart(documents, part.selector);
    else {
      const id = documentId(part.document);
      const left = documents.get(id);
      if (left === undefined || left.type.isUnknown) documents.set(id, part.document);
      else {
        const value = mergeStruct(left.type, left.value, part.document.value);
        documents.set(id, { ...left, value });
      }
    }
  }
  return arrangeDocuments([...documents.values()]);
}

function deletePart(documents: Map<string, ModelDocument>, selector: DeleteSelector): void {
  const id = selector.name === "" ? selector.kind : `${selector.kind}/${selector.name}`;
  const document = documents.get(id);
  // Deleting from a document that does not exist is not an error.
  if (document === undefined) return;
  const value = applyDelete(document, selector);
  if (value === undefined) documents.delete(id);
  else documents.set(id, { ...document, value });
}
