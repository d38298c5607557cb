// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses a Talos machine configuration into typed documents, and prints it again.
 *
 * Error messages match those of Talos, because users search for them.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { isNull } from "../../lib/lang/yaml/resolve.ts";
import { decodeStruct, type Fields } from "./schema/decode.ts";
import { encodeDocument } from "./schema/encode.ts";
import { adviseOnDocument, hintOf, MAX_HINTS, TOO_OLD } from "./schema/mistakes.ts";
import { documentType, MAIN_KIND, type StructType } from "./schema/schema.ts";
import {
  type MapNode,
  StepBudget,
  type YamlNode,
  type YamlText,
} from "../../lib/lang/yaml/node.ts";
import { parseConfigText } from "./config_text.ts";
import { showText } from "../../lib/lang/yaml/shown.ts";
import { joinDocuments, writeYaml } from "../../lib/lang/yaml/write.ts";
import { copyDocuments } from "../../lib/lang/yaml/copy.ts";
import {
  isFieldName,
  isNewerThanSchema,
  isUnknownDocument,
  unknownType,
} from "./schema/unknown_document.ts";

/** One document with its type. */
export interface ModelDocument {
  readonly kind: string;
  /** Empty for a document without a name, and for kinds that have none. */
  readonly name: string;
  readonly type: StructType;
  readonly value: Fields;
}

/** A configuration; the main document comes first. */
export type ConfigModel = readonly ModelDocument[];

/** The unique ID of a document: its kind, and its name if the kind has names. */
export function documentId({ kind, name, type }: Omit<ModelDocument, "value">): string {
  return type.fields.has("name") && kind !== MAIN_KIND ? `${kind}/${name}` : kind;
}

/**
 * Loads a configuration. Unknown fields and documents are kept, because only the Talos version
 * decides about them: see {@linkcode loadOptionsFor} and {@linkcode refuseUnknownDocuments}.
 *
 * @throws CodedError `invalidArgument`
 */
export function loadConfig(text: string): ConfigModel {
  return loadConfigWith(text, {});
}

/** Like {@linkcode loadConfig}, with options. */
export function loadConfigWith(text: string, options: LoadOptions): ConfigModel {
  const parsed = parseConfigText(text);
  const documents = loadRoots(parsed, parsed.roots.map(({ node }) => node), options);
  if (documents.length === 0) throw new CodedError("invalidArgument", "config not found");
  return arrangeDocuments(documents);
}

/** Prints a configuration. */
export function encodeConfig(model: ConfigModel): string {
  return joinDocuments(model.map(({ type, value }) => encodeDocument(type, value)));
}

/**
 * Puts the main document first and refuses documents that contradict each other.
 *
 * @throws CodedError `invalidArgument`
 */
export function arrangeDocuments(documents: readonly ModelDocument[]): ConfigModel {
  const seen = new Set<string>();
  const claimed = new Map<string, string>();
  for (const document of documents) {
    const id = document.kind === MAIN_KIND ? MAIN_KIND : containerId(document);
    if (seen.has(id)) {
      throw new CodedError(
        "invalidArgument",
        id === MAIN_KIND ? "duplicate v1alpha1.Config" : `duplicate document: ${id}`,
      );
    }
    seen.add(id);
    for (const claim of claimsOf(document)) {
      const owner = claimed.get(claim);
      if (owner !== undefined) {
        throw new CodedError("invalidArgument", `conflicting documents: ${owner} and ${id}`);
      }
      claimed.set(claim, id);
    }
  }
  const main = documents.filter(({ kind }) => kind === MAIN_KIND);
  return main.length === 0 || documents[0] === main[0]
    ? documents
    : [...main, ...documents.filter(({ kind }) => kind !== MAIN_KIND)];
}

function containerId({ kind, name }: ModelDocument): string {
  return `${kind}/${name}`;
}

const LINK_KINDS = new Set([
  "BondConfig",
  "BridgeConfig",
  "DummyLinkConfig",
  "LinkConfig",
  "MacVLANConfig",
  "VLANConfig",
  "VRFConfig",
  "VXLANConfig",
  "VethConfig",
  "WireguardConfig",
]);

/** The network links and virtual IPs that a document configures; no other document may do so. */
function claimsOf({ kind, name, value }: ModelDocument): string[] {
  if (kind === "Layer2VIPConfig" || kind === "HCloudVIPConfig") return [`vip ${name}`];
  if (!LINK_KINDS.has(kind)) return [];
  const peer = kind === "VethConfig" ? (value.peer as Fields | undefined)?.name : undefined;
  return [`link ${name}`, ...(typeof peer === "string" ? [`link ${peer}`] : [])];
}

export interface LoadOptions {
  /** Patches may name one document several times. */
  readonly allowDuplicates?: boolean;
  readonly refusesUnknownFields?: boolean;
}

/** Refuses unknown fields, as Talos does, unless the release is newer than the field tables. */
export function loadOptionsFor(talosVersion?: string): LoadOptions {
  return { refusesUnknownFields: !isNewerThanSchema(talosVersion) };
}

/** Loads the documents of a text, in their order; empty ones are skipped. */
export function loadRoots(
  text: YamlText,
  roots: readonly YamlNode[],
  { allowDuplicates = false, refusesUnknownFields = false }: LoadOptions = {},
): ModelDocument[] {
  const context = {
    seen: allowDuplicates ? undefined : new Set<string>(),
    keepsUnknown: !refusesUnknownFields,
  };
  const budget = new StepBudget(text);
  const documents: ModelDocument[] = [];
  for (const node of roots) {
    if (isNull(node)) continue;
    documents.push(loadRoot(text, node, budget, context));
  }
  return documents;
}

function loadRoot(
  text: YamlText,
  node: YamlNode,
  budget: StepBudget,
  { seen, keepsUnknown }: {
    readonly seen: Set<string> | undefined;
    readonly keepsUnknown: boolean;
  },
): ModelDocument {
  const { line } = text.position(node.offset);
  if (node.kind !== "map") {
    throw new CodedError("invalidArgument", `expected a YAML document at line ${line}`, {
      details: { line },
    });
  }
  const header = readHeader(node);
  const id = headerId(header);
  if (seen?.has(id) === true) {
    throw new CodedError(
      "invalidArgument",
      `duplicate document ${id} is not allowed (line ${line})`,
      { details: { line } },
    );
  }
  seen?.add(id);
  const prefix = `error decoding document ${id} (line ${line})`;
  const found = findType(header);
  if (typeof found === "string") {
    const document = readUnknownDocument(text, node);
    if (document === undefined) throw typeError(text, node, found);
    return document;
  }
  const { value, unknown, ...decoded } = decodeStruct(found.type, node, budget, { keepsUnknown });
  const problems = decoded.problems.filter(({ kind }) => kind !== "keptKey");
  const problem = problems.find(({ kind }) => kind !== "unknownKey");
  if (problem !== undefined) {
    const at = text.position(problem.offset);
    throw new CodedError(
      "invalidArgument",
      `${prefix}: line ${at.line}, column ${at.column}: ${problem.path}: ${problem.message}`,
      { details: { ...at, problem: `${problem.path}: ${problem.message}` } },
    );
  }
  if (unknown !== undefined) {
    const hinted = problems.slice(0, MAX_HINTS).map((each) => ({
      line: text.position(each.offset).line,
      message: each.message,
      hint: hintOf(each),
    }));
    const findings = hinted.map(({ line, message, hint }) => ({
      line,
      message: message + (hint || `; ${TOO_OLD}`),
    }));
    const isExplained = problems.every(({ path }) => path.endsWith("$$patch"));
    const places = hinted.map(({ line, message, hint }) => `line ${line}: ${message}${hint}`);
    throw new CodedError(
      "invalidArgument",
      `${prefix}: unknown keys found during decoding:\n${writeYaml(unknown)}`,
      {
        cause: new Error([...places, ...isExplained ? [] : [TOO_OLD]].join("\n")),
        details: { findings },
      },
    );
  }
  const name = found.type.fields.has("name") && found.kind !== MAIN_KIND ? value.name : undefined;
  return { ...found, name: typeof name === "string" ? name : "", value };
}

function headerId({ apiVersion, kind, name }: DocumentHeader): string {
  return `${apiVersion}/${kind || MAIN_KIND}/${name}`;
}

function typeError(text: YamlText, node: MapNode, reason: string): CodedError {
  const [{ line }, header] = [text.position(node.offset), readHeader(node)];
  const advice = adviseOnDocument(node, header);
  return new CodedError(
    "invalidArgument",
    `error decoding document ${headerId(header)} (line ${line}): ${reason}`,
    { cause: advice === undefined ? undefined : new Error(advice), details: { line } },
  );
}

/** Copies a document that a newer Talos may know; `undefined` for any other. */
export function readUnknownDocument(text: YamlText, node: MapNode): ModelDocument | undefined {
  const header = readHeader(node);
  const keys = node.entries.map(({ key }) => key);
  const isNamed = header.name !== "" || !keys.includes("name");
  if (!isUnknownDocument(header) || !keys.every(isFieldName) || !isNamed) return undefined;
  const [copy] = copyDocuments({ ...text, roots: [{ node, start: node.offset }] });
  const { kind, name } = header;
  const value = { ...Object.fromEntries(copy as Map<string, unknown>), ...name && { name } };
  return { kind, name, type: unknownType(kind, keys), value };
}

/**
 * Refuses the documents of unknown kinds in a configuration or a patch, as Talos does, unless they
 * are for a release that is newer than the field tables.
 *
 * @throws CodedError `invalidArgument`
 */
export function refuseUnknownDocuments(text: string, talosVersion?: string): void {
  if (isNewerThanSchema(talosVersion) || !text.includes("Config")) return;
  const parsed = parseConfigText(text);
  for (const { node } of parsed.roots) {
    if (node.kind !== "map" || readUnknownDocument(parsed, node) === undefined) continue;
    throw typeError(parsed, node, notRegistered(readHeader(node).kind, MAIN_KIND));
  }
}

/** Talos's words for a document that it does not know. */
export function notRegistered(kind: string, apiVersion: string): string {
  return `${JSON.stringify(kind)} ${JSON.stringify(apiVersion)}: not registered`;
}

/** The fields that identify a document, as written in the YAML. */
export interface DocumentHeader {
  readonly apiVersion: string;
  readonly kind: string;
  readonly name: string;
  /** Whether the document has a top-level key that only the main document may have. */
  readonly isMain: boolean;
}

const MAIN_KEYS = new Set(["machine", "cluster", "debug", "persist"]);

/** Reads the header of a document. */
export function readHeader(node: MapNode): DocumentHeader {
  const text = (wanted: string) => {
    const value = node.entries.find(({ key }) => key === wanted)?.value;
    return value?.kind === "scalar" ? value.text : "";
  };
  return {
    apiVersion: showText(text("apiVersion")),
    kind: showText(text("kind")),
    name: text("name"),
    isMain: node.entries.some(({ key }) => MAIN_KEYS.has(key)),
  };
}

/** Finds the document type for a header, or returns the reason why there is none. */
export function findType(
  { apiVersion, kind, isMain }: DocumentHeader,
): { readonly kind: string; readonly type: StructType } | string {
  const version = isMain ? MAIN_KIND : apiVersion;
  if (kind === "" && version !== MAIN_KIND) return "missing kind";
  if (version === "") return "missing apiVersion";
  const wanted = kind === "" ? MAIN_KIND : kind;
  const type = version === MAIN_KIND ? documentType(wanted) : undefined;
  return type === undefined ? notRegistered(kind, version) : { kind: wanted, type };
}
