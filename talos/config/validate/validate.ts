// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates a machine configuration as Talos would, and reports all errors with their document,
 * path and line.
 *
 * @module
 */

import { oneLine } from "../../../lib/base/words.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { isNull } from "../../../lib/lang/yaml/resolve.ts";
import { addError, type CheckFinding, isFrom, newChecks } from "./checks.ts";
import {
  arrangeDocuments,
  type ConfigModel,
  documentId,
  findType,
  type ModelDocument,
  readHeader,
  readUnknownDocument,
} from "../config_load.ts";
import { parseContract } from "../contract.ts";
import { type DecodeProblem, decodeStruct } from "../schema/decode.ts";
import { adviseOnDocument, hintOf, MAX_HINTS, TOO_OLD } from "../schema/mistakes.ts";
import { documentType, MAIN_KIND } from "../schema/schema.ts";
import { checkAcrossDocuments } from "./across_documents.ts";
import { findConflicts } from "./conflicts.ts";
import { listKubernetesImages } from "./kubernetes_images.ts";
import { findNullItems } from "./null_items.ts";
import { DOCUMENT_CHECKS } from "./rules.ts";
import { checkMain } from "./v1alpha1.ts";
import { StepBudget, type YamlNode, type YamlText } from "../../../lib/lang/yaml/node.ts";
import { parseConfigText } from "../config_text.ts";
import { isNewerThanSchema } from "../schema/unknown_document.ts";

/** Where a configuration is to run: `metal` needs an installation, the others do not. */
export type ValidationMode = "metal" | "cloud" | "container";

/** The stage that produced a finding: parsing, one document's checks, or cross-document checks. */
export type FindingSource = "text" | "document" | "whole";

/** One error or warning. */
export interface Finding {
  readonly severity: "error" | "warning";
  readonly message: string;
  readonly source: FindingSource;
  /** `v1alpha1`, or the document's kind and name; absent if no single document is affected. */
  readonly document?: string;
  /** Path of the field, such as `machine.install.disk`. */
  readonly path?: string;
  /** Line and column in the text, from 1. */
  readonly line?: number;
  readonly column?: number;
}

export interface ValidateOptions {
  readonly mode: ValidationMode;
  /** The Talos that must accept the configuration. A part that it leaves out means the newest. */
  readonly talosVersion?: string;
  /** Warnings about the main document count as errors. */
  readonly strict?: boolean;
  /** Adds a rule that only nodes have: the images of Kubernetes must name their version. */
  readonly isOnNode?: boolean;
}

interface PlacedDocument {
  readonly document: ModelDocument;
  readonly node: YamlNode;
}

/**
 * Checks a configuration; an empty list means that nothing is wrong.
 *
 * @throws CodedError `invalidArgument` for a version that cannot be read.
 */
export function validateConfig(text: string, options: ValidateOptions): Finding[] {
  const minor = options.talosVersion === undefined
    ? Infinity
    : parseContract(options.talosVersion) % 1000;
  const patch = Number(/^v?\d+\.\d+\.(\d+)/.exec(options.talosVersion ?? "")?.[1] ?? Infinity);
  const findings: Finding[] = [];
  try {
    const parsed = parseConfigText(text);
    const placed = readDocuments(parsed, minor, isNewerThanSchema(options.talosVersion), findings);
    checkDocuments(parsed, placed, { ...options, minor, patch }, findings);
  } catch (error) {
    if (!(error instanceof CodedError) || error.code !== "invalidArgument") throw error;
    findings.push({ severity: "error", message: error.message, source: "text", ...place(error) });
  }
  return findings;
}

function place({ details }: CodedError): { readonly line?: number; readonly column?: number } {
  const { line, column } = details;
  return typeof line === "number" && typeof column === "number" ? { line, column } : {};
}

/** Decodes all documents and reports every error that would stop the loader. */
function readDocuments(
  text: YamlText,
  minor: number,
  takesUnknown: boolean,
  findings: Finding[],
): PlacedDocument[] {
  const budget = new StepBudget(text);
  const placed: PlacedDocument[] = [];
  for (const { node } of text.roots) {
    if (isNull(node)) continue;
    const at = text.position(node.offset);
    const report = (message: string, extra: Partial<Finding> = {}) =>
      findings.push({ severity: "error", message, source: "text", ...at, ...extra });
    if (node.kind !== "map") {
      report(`expected a YAML document at line ${at.line}`);
      continue;
    }
    const header = readHeader(node);
    const found = findType(header);
    const unknown = takesUnknown ? readUnknownDocument(text, node) : undefined;
    if (unknown !== undefined) {
      const message = `Batuta does not know ${unknown.kind}, so only the machine checks it`;
      report(message, { severity: "warning", document: documentId(unknown) });
      placed.push({ document: unknown, node });
      continue;
    }
    if (typeof found === "string") {
      const advice = adviseOnDocument(node, header);
      const message = advice === undefined ? found : `${found}: ${advice}`;
      report(message, { document: nameOf(header.kind, header.name) });
      continue;
    }
    const { kind, type } = found;
    const name = type.fields.has("name") && kind !== MAIN_KIND ? header.name : "";
    const id = documentId({ kind, name, type });
    if (type.since > minor) {
      report(`this document requires Talos 1.${type.since} or later`, { document: id });
    }
    const { value, problems } = decodeStruct(type, node, budget, {
      minor,
      keepsUnknown: takesUnknown,
    });
    for (const [i, problem] of problems.entries()) {
      const where = text.position(problem.offset);
      const severity = problem.kind === "keptKey" ? "warning" : "error";
      const hint = i < MAX_HINTS ? adviseOnKey(problem) : "";
      report(problem.message + hint, { severity, document: id, path: problem.path, ...where });
    }
    placed.push({ document: { kind, name, type, value }, node });
  }
  if (placed.length === 0 && findings.length === 0) {
    findings.push({ severity: "error", message: "config not found", source: "text" });
  }
  return placed;
}

function adviseOnKey(problem: DecodeProblem): string {
  if (problem.kind === "keptKey") return `, which only the machine checks${hintOf(problem)}`;
  return problem.kind === "unknownKey" ? hintOf(problem) || `; ${TOO_OLD}` : "";
}

function nameOf(kind: string, name: string): string {
  if (kind === "") return MAIN_KIND;
  return name === "" || documentType(kind)?.fields.has("name") === false ? kind : `${kind}/${name}`;
}

function checkDocuments(
  text: YamlText,
  placed: readonly PlacedDocument[],
  options: ValidateOptions & { readonly minor: number; readonly patch: number },
  findings: Finding[],
): void {
  const add = (
    severity: Finding["severity"],
    source: FindingSource,
    { message, path }: CheckFinding,
    at?: PlacedDocument,
  ) => {
    const document = at === undefined ? {} : { document: documentId(at.document) };
    const where = at === undefined ? {} : text.position(findOffset(at.node, path ?? ""));
    findings.push({
      severity,
      message,
      source,
      ...document,
      ...(path === undefined ? {} : { path }),
      ...where,
    });
  };
  const main = placed.find(({ document }) => document.kind === MAIN_KIND);
  for (
    const at of main === undefined ? placed : [main, ...placed.filter((each) => each !== main)]
  ) {
    const { kind, type, value } = at.document;
    const checks = newChecks(options.minor, options.patch);
    for (const path of isFrom(checks, "1.14.1") ? findNullItems(type, value) : []) {
      addError(checks, `null value is not allowed at "${path}"`, path);
    }
    if (at === main) {
      checkMain(checks, value, { requiresInstall: options.mode === "metal" });
    } else DOCUMENT_CHECKS[kind]?.(checks, value);
    const isStrict = at === main && options.strict === true;
    for (const error of checks.errors) add("error", "document", error, at);
    for (const warning of checks.warnings) {
      const { message, path } = warning;
      if (isStrict) add("error", "document", { message: `warning: ${message}`, path }, at);
      else add("warning", "document", warning, at);
    }
  }
  const model = arrange(placed, findings);
  for (const conflict of findConflicts(model)) add("error", "whole", conflict, main);
  const whole = newChecks(options.minor, options.patch);
  checkAcrossDocuments(whole, model, options.mode === "container");
  for (
    const { setting, version } of options.isOnNode ? listKubernetesImages(model, options.minor) : []
  ) {
    if (version === undefined) addError(whole, `${setting} must have a tag such as ":v1.35.0"`);
  }
  for (const error of whole.errors) add("error", "whole", error);
  for (const warning of whole.warnings) add("warning", "whole", warning);
}

/** Builds the model. Conflicting documents are reported, and then left in their original order. */
function arrange(placed: readonly PlacedDocument[], findings: Finding[]): ConfigModel {
  const documents = placed.map(({ document }) => document);
  try {
    return arrangeDocuments(documents);
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    findings.push({ severity: "error", message: error.message, source: "text" });
    return documents;
  }
}

/** The offset of a field, or of the closest part of its path that the text has. */
function findOffset(root: YamlNode, path: string): number {
  let node = root;
  let offset = root.offset;
  // Keys may contain dots, so the longest matching key is used.
  let rest = path;
  while (rest !== "") {
    const index = /^\[(\d+)\]\.?/.exec(rest);
    if (index !== null) {
      const item = node.kind === "seq" ? node.items[Number(index[1])] : undefined;
      if (item === undefined) return offset;
      node = item;
      offset = item.offset;
      rest = rest.slice(index[0].length);
      continue;
    }
    const remaining = rest;
    const entry = node.kind === "map"
      ? node.entries.filter(({ key }) =>
        remaining === key || remaining.startsWith(`${key}.`) || remaining.startsWith(`${key}[`)
      ).sort((a, b) => b.key.length - a.key.length)[0]
      : undefined;
    if (entry === undefined) return offset;
    node = entry.value;
    offset = entry.keyOffset;
    rest = rest.slice(entry.key.length).replace(/^\./, "");
  }
  return offset;
}

/** The errors for which an installed node refuses a configuration. It needs no install section. */
export function listConfigErrors(text: string, talosVersion: string | undefined): string[] {
  return validateConfig(text, {
    mode: "cloud",
    isOnNode: true,
    ...talosVersion && { talosVersion },
  })
    .filter(({ severity }) => severity === "error").map(describeFinding);
}

/** A finding as one line, after its document and field. */
export function describeFinding({ document, path, message }: Finding): string {
  const place = [document === MAIN_KIND ? "" : document, path].filter(Boolean).join(".");
  return oneLine(place === "" ? message : `${place}: ${message}`).trim();
}
