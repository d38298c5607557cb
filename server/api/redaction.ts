// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Removes secrets from the files of a support bundle, which is shared with third parties.
 *
 * @module
 */

import { stringify } from "yaml";
import { CodedError } from "../../lib/base/errors.ts";
import { REDACTED } from "../../lib/base/redact.ts";
import { redactTree } from "../../lib/base/redact_tree.ts";
import { parseValues } from "../../lib/lang/yaml/value.ts";
import { redactLogLine } from "../../link/logs/log_secrets.ts";
import { redactUnknown, redactUnknownFields } from "../../talos/config/redact_unknown.ts";
import { isUnknownDocument } from "../../talos/config/schema/unknown_document.ts";
import { MAIN_KIND } from "../../talos/config/schema/schema.ts";
import { listUnknownFields } from "../../talos/config/schema/unknown_fields.ts";

/** Each pattern has one capture group: the text before the secret, which is kept. */
const PATTERNS: readonly RegExp[] = [
  /(-----BEGIN [A-Z0-9 ]{0,30}PRIVATE KEY-----)[^-]+/g,
  // PEM in base64, as Talos writes keys, and JSON web tokens.
  /()\b(?:LS0tLS1CRUdJTi|eyJ)[\w+/=.-]{20,}/g,
  /(\bbatuta_sa_)[0-9a-f]{64}/g,
  /(:\/\/)[^\s/"]{1,512}(?=@)/g,
  /(\b(?:Bearer|Basic) )[\w+/=.~-]{8,}/g,
  /((?:password|passwd|passphrase|secret|token|(?:auth|api|access|private)[-_]?key)\\?"?[=:] ?\\?")[^"\\\n]+/gi,
  /((?:password|passwd|passphrase|secret|token|(?:auth|api|access|private)[-_]?key)(?:=|: (?=\S{8})))[^\s"\\&]+/gi,
  // Anyone who knows a full schematic ID can get its join token from the image factory.
  /\b([0-9a-f]{12})[0-9a-f]{52}\b/g,
];

/**
 * Fields with arbitrary user content: files, manifests, variables, headers, values of JSON patches,
 * and whole configurations.
 */
const FREE_TEXT =
  /^(?:contents?|env|environment|variables|auth|value|(?:string)?data|manifest|\w*headers|embedded\w+)$/;

/** Redacts any text. */
export function redactText(text: string, known: readonly string[]): string {
  return PATTERNS.reduce(
    (rest, pattern) => rest.replace(pattern, `$1${REDACTED}`),
    redactLogLine(text, known),
  );
}

function withoutUnknownValues(document: unknown, key?: string): unknown {
  return isUnknownDocument(document)
    ? redactUnknown(Object(document), key)
    : redactUnknownFields(kindOf(document), document, key);
}

function kindOf(document: unknown): string {
  return Object(document).kind ?? MAIN_KIND;
}

/**
 * Redacts the unknown Talos documents and fields in a patch. A patch without any keeps its text.
 *
 * @param key A secret. Under one key, the masks of different values differ.
 */
export function redactUnknownSettings(text: string, key: string): string {
  try {
    const documents = parseValues(text);
    const fields = listUnknownFields(documents.map((value) => ({ kind: kindOf(value), value })));
    if (fields.length === 0 && !documents.some(isUnknownDocument)) return text;
    return documents.map((each) => stringify(withoutUnknownValues(each, key), { lineWidth: 0 }))
      .join("---\n");
  } catch (error) {
    // The server stores no patch that it cannot parse.
    if (!(error instanceof CodedError)) throw error;
    return text;
  }
}

function withoutFreeText(document: unknown): unknown {
  return redactTree(document, { text: (each) => each, names: FREE_TEXT });
}

/** Redacts YAML by its keys and drops comments. Output ends before the first invalid document. */
export function redactDocuments(text: string, redact = withoutFreeText): string {
  try {
    return parseValues(text).map((each) => withoutUnknownValues(each)).map((document) =>
      stringify(redact(document), { lineWidth: 0 })
    ).join("---\n");
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    const lines = text.split("\n", Number(error.details.line ?? 0));
    const start = lines.findLastIndex((line) => /^---(?:\s|$)/.test(line));
    const valid = start > 0
      ? `${redactDocuments(lines.slice(0, start).join("\n"), redact)}---\n`
      : "";
    return `${valid}# Left out: invalid YAML.\n`;
  }
}

/**
 * Extracts the tokens and keys from a cluster's secrets: every string that redaction would remove.
 */
export function secretsIn(text: string): readonly string[] {
  const textsOf = (value: unknown): string[] => {
    if (typeof value === "string") return [value];
    return typeof value === "object" && value !== null ? Object.values(value).flatMap(textsOf) : [];
  };
  const tree = parseValues(text);
  const open = new Set(textsOf(redactTree(tree, { text: (each) => each })));
  return textsOf(tree).filter((each) => !open.has(each));
}
