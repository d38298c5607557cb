// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats a resource as a YAML document, using the spec text that the server sends. @module */

import type { Instant, Metadata } from "../../lib/cosi/resource.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import { toValue } from "../../lib/lang/yaml/value.ts";

interface Printed {
  readonly metadata: Metadata;
  readonly yamlSpec: string;
}

/** A table column: its heading, and a function that formats its cell for a resource. */
export interface Column {
  readonly name: string;
  /** The numbers of the fields of the spec that it reads, if they are known. */
  readonly fields?: readonly number[] | undefined;
  text(spec: unknown, metadata: Metadata): string;
}

/** The version and the columns of a resource, and in a wide table the rest of its metadata. */
export function cellsOf(resource: Printed, columns: readonly Column[], isWide: boolean): string[] {
  const { metadata, metadata: { version, phase, owner, created, labels } } = resource;
  const spec = columns.length === 0 ? undefined : specOf(resource);
  const pairs = Object.entries(labels).map(([key, value]) =>
    value === "" ? key : `${key}=${value}`
  );
  return [
    version === 0 ? "undefined" : String(version),
    ...columns.map(({ text }) => text(spec, metadata)),
    ...isWide ? [phase, owner, timeText(created), pairs.join(",")] : [],
  ];
}

/** Formats a time in RFC 3339, to the second. */
export function timeText(instant: Instant | undefined): string {
  if (instant === undefined) return "";
  return new Date(Number(instant.seconds) * 1000).toISOString().replace(".000Z", "Z");
}

/** Parses the spec into plain values. Integers above 2^53 stay exact. */
export function specOf({ yamlSpec }: Pick<Printed, "yamlSpec">): unknown {
  const text = parseYaml(yamlSpec);
  const [root] = text.roots;
  return root === undefined ? null : toValue(root.node, text);
}

/** Converts metadata to the object that YAML and JSON documents show. */
export function metadataObject(metadata: Metadata): Record<string, unknown> {
  const { namespace, type, id, owner, phase, created, updated } = metadata;
  const { finalizers, labels, annotations } = metadata;
  return {
    namespace,
    type,
    id,
    version: metadata.version === 0 ? "undefined" : metadata.version,
    owner,
    phase,
    ...(created === undefined ? {} : { created: timeText(created) }),
    ...(updated === undefined ? {} : { updated: timeText(updated) }),
    ...(Object.keys(labels).length === 0 ? {} : { labels }),
    ...(Object.keys(annotations).length === 0 ? {} : { annotations }),
    ...(finalizers.length === 0 ? {} : { finalizers }),
  };
}

/** The document of one resource, as `apply` reads it. The spec is the server's own text. */
export function yamlDocument({ metadata, yamlSpec }: Printed): string {
  const lines = ["metadata:"];
  for (const [key, value] of Object.entries(metadataObject(metadata))) {
    if (Array.isArray(value)) {
      lines.push(`    ${key}:`, ...value.map((item) => `        - ${quote(item)}`));
    } else if (typeof value === "object" && value !== null) {
      const pairs = Object.entries(value).toSorted(([left], [right]) => left < right ? -1 : 1);
      lines.push(
        `    ${key}:`,
        ...pairs.map(([name, text]) => `        ${quote(name)}: ${quote(text)}`),
      );
    } else lines.push(`    ${key}: ${quote(value)}`);
  }
  const text = `${lines.join("\n")}\n`;
  if (/^[{["']/.test(yamlSpec) || yamlSpec === "") return `${text}spec: ${yamlSpec || "{}\n"}`;
  return `${text}spec:\n${yamlSpec.replace(/^(?=[^\n])/gm, "    ")}`;
}

function quote(value: unknown): string {
  const text = String(value);
  if (typeof value === "number") return text;
  // A JSON string is valid YAML. Simple words need no quotes.
  return /^[A-Za-z][\w./:@-]*[\w]$/.test(text) && !/^(true|false|null|yes|no|on|off)$/i.test(text)
    ? text
    : JSON.stringify(text);
}
