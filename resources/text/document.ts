// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses resources from YAML files.
 *
 * Metadata values are read as strings, so an ID or a label that looks like a number needs no
 * quotes. Errors give the location, key and reason, but never a value, which may be a secret.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { findNearest } from "../../lib/base/nearest.ts";
import type { MapNode, YamlNode, YamlText } from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import { isNull } from "../../lib/lang/yaml/resolve.ts";
import { showKeyOf } from "../../lib/lang/yaml/shown.ts";
import { toValue } from "../../lib/lang/yaml/value.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { CATALOGUE } from "../catalogue.ts";
import { readYamlSpec } from "../yaml_read.ts";
import { describeForeign } from "./foreign.ts";

/** The metadata keys that clients can set. */
const WRITABLE_KEYS = ["namespace", "type", "id", "labels", "annotations"];
/** Keys that the server sets. They are ignored, so that its output can be applied again. */
const IGNORED_KEYS = ["version", "owner", "phase", "created", "updated", "finalizers"];

/** A resource that was read from a document. */
export interface DocumentDraft extends ResourceDraft {
  /** The `metadata.version` of a document that was exported from the server. */
  readonly exportedVersion?: number;
}

/** A document that is being read. */
interface DocumentSource {
  readonly text: YamlText;
  /** The document's name in error messages. */
  readonly name: string;
}

function refuse(
  { name, text }: DocumentSource,
  node: YamlNode | undefined,
  problem: string,
): CodedError {
  const line = node && text.position(node.offset).line;
  const where = line === undefined ? name : `${name}, line ${line}`;
  return new CodedError("invalidArgument", `Cannot read ${where}: ${problem}`, {
    details: { problem, line },
  });
}

function find(node: MapNode, wanted: string): YamlNode | undefined {
  const value = node.entries.find(({ key }) => key === wanted)?.value;
  return value === undefined || isNull(value) ? undefined : value;
}

function readText(place: DocumentSource, metadata: MapNode, key: string): string {
  const node = find(metadata, key);
  if (node?.kind === "scalar" && node.text !== "") return node.text;
  throw refuse(place, node ?? metadata, `metadata.${key} must be a non-empty string`);
}

function readPairs(place: DocumentSource, metadata: MapNode, key: string): Record<string, string> {
  const node = find(metadata, key);
  if (node === undefined) return {};
  if (node.kind !== "map") throw refuse(place, node, `metadata.${key} must be a mapping`);
  return Object.fromEntries(node.entries.map(({ key: name, value }) => {
    if (value.kind !== "scalar") {
      throw refuse(place, value, `metadata.${key}["${name}"] must be a string`);
    }
    // A label without a value is common, and YAML parses it as null.
    return [name, isNull(value) ? "" : value.text];
  }));
}

function readMetadata(place: DocumentSource, node: YamlNode | undefined): Metadata {
  if (node?.kind !== "map") throw refuse(place, node, "metadata must be a mapping");
  const unknown = node.entries.find(({ key }) =>
    !WRITABLE_KEYS.includes(key) && !IGNORED_KEYS.includes(key)
  );
  if (unknown !== undefined) {
    const known = WRITABLE_KEYS.join(", ");
    const problem = `metadata.${showKeyOf(unknown)} is not a known key; valid keys: ${known}`;
    throw refuse(place, unknown.value, problem);
  }
  const type = readText(place, node, "type");
  const namespace = find(node, "namespace") === undefined
    ? CATALOGUE.find((declared) => declared.type === type)?.namespace ?? "default"
    : readText(place, node, "namespace");
  return {
    ...newMetadata({ namespace, type }, readText(place, node, "id")),
    labels: readPairs(place, node, "labels"),
    annotations: readPairs(place, node, "annotations"),
  };
}

function readVersion(metadata: YamlNode | undefined): Pick<DocumentDraft, "exportedVersion"> {
  const node = metadata?.kind === "map" ? find(metadata, "version") : undefined;
  return node?.kind === "scalar" ? { exportedVersion: Number(node.text) } : {};
}

function adviseType(written: string): string {
  const shortOf = (type: string) => type.replace(/\..*/s, "");
  const nearest = findNearest(shortOf(written), CATALOGUE.map(({ type }) => shortOf(type)));
  const meant = CATALOGUE.find(({ type }) => shortOf(type) === nearest);
  return meant === undefined
    ? '"batuta ctl api-resources" lists all types'
    : `did you mean "${meant.type}"?`;
}

function readDocument(place: DocumentSource, root: YamlNode): DocumentDraft {
  const foreign = describeForeign(root);
  if (foreign !== undefined) throw refuse(place, undefined, foreign);
  if (root.kind !== "map") {
    throw refuse(place, undefined, "it must be a mapping with metadata and spec");
  }
  const unknown = root.entries.find(({ key }) => key !== "metadata" && key !== "spec");
  if (unknown !== undefined) {
    throw refuse(place, unknown.value, `"${showKeyOf(unknown)}" is neither metadata nor spec`);
  }
  const metadata = readMetadata(place, find(root, "metadata"));
  const declared = CATALOGUE.find(({ type }) => type === metadata.type);
  if (declared === undefined) {
    const problem = `type "${metadata.type}" is unknown`;
    throw refuse(place, undefined, `${problem}; ${adviseType(metadata.type)}`);
  }
  try {
    const spec = readYamlSpec(declared.schema, find(root, "spec"), place.text);
    const { protoSpec, yamlSpec, metadata: written } = draftOf(declared, metadata, { spec });
    return { metadata: written, protoSpec, yamlSpec, ...readVersion(find(root, "metadata")) };
  } catch (cause) {
    throw new CodedError("invalidArgument", `Cannot read ${place.name}`, { cause });
  }
}

/**
 * Parses all YAML documents of a text.
 *
 * @param name The text's name in error messages.
 * @throws CodedError `invalidArgument` with the document's name and the error.
 */
export function readDocuments(text: string, name: string): readonly DocumentDraft[] {
  const parsed = parseNamed(text, name);
  return parsed.roots.flatMap(({ node }, index) => {
    if (isNull(node)) return [];
    const place = parsed.roots.length === 1 ? name : `${name}, document ${index + 1}`;
    // `ctl get -o json` prints a list of resources.
    if (node.kind === "seq" && describeForeign(node) === undefined) {
      return node.items.map((item, at) =>
        readDocument({ text: parsed, name: `${place}, item ${at + 1}` }, item)
      );
    }
    return [readDocument({ text: parsed, name: place }, node)];
  });
}

function parseNamed(text: string, name: string): YamlText {
  try {
    return parseYaml(text);
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    const { line, column, reason } = error.details;
    const problem = typeof reason === "string"
      ? `line ${line}, column ${column}: ${reason}`
      : error.message;
    throw new CodedError("invalidArgument", `Cannot read ${name}: ${problem}`, {
      details: { line, column },
    });
  }
}

/** Returns the read-only metadata keys whose values differ between two versions of a document. */
export function findReadOnlyChanges(before: string, after: string): readonly string[] {
  const valuesOf = (source: string) => {
    const text = parseYaml(source);
    const root = text.roots[0]?.node;
    const metadata = root?.kind === "map" ? find(root, "metadata") : undefined;
    return (key: string) => {
      const node = metadata?.kind === "map" ? find(metadata, key) : undefined;
      return JSON.stringify(
        node === undefined ? null : toValue(node, text),
        (_, value) => typeof value === "bigint" ? String(value) : value,
      );
    };
  };
  const [old, young] = [valuesOf(before), valuesOf(after)];
  return IGNORED_KEYS.filter((key) => old(key) !== young(key));
}
