// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds the join documents to the text of a running configuration, and removes them again.
 *
 * The other documents keep their text. Join documents of another server are kept in a comment, which
 * Talos stores with the configuration, so an abort needs no file.
 *
 * @module
 */

import { joinDocuments } from "../../../lib/lang/yaml/write.ts";
import { parseDocuments } from "../documents.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { writeYaml } from "../../../lib/lang/yaml/write.ts";
import { isJoinCaDocument } from "../join_ca.ts";

const MARKER = "# batuta-adopt replaced: ";
const MARKER_LINE = /^# batuta-adopt replaced: ([A-Za-z0-9+/=]+)$/m;

/** Whether the server writes this document to connect a machine. */
export function isJoinDocument(
  { kind, name }: { readonly kind: string; readonly name: string | undefined },
): boolean {
  return kind === "SideroLinkConfig" || kind === "EventSinkConfig" ||
    kind === "KmsgLogConfig" && name === "omni-kmsg" || isJoinCaDocument({ kind, name });
}

function split(config: string): { join: string[]; others: string[] } {
  const parts = { join: [] as string[], others: [] as string[] };
  for (const text of config.split(/^---[ \t]*(?:#.*)?\r?\n/m)) {
    const documents = parseDocuments(text);
    if (documents.length === 0) continue;
    if (documents.every(isJoinDocument)) parts.join.push(text.replace(/\n?$/, "\n"));
    else parts.others.push(text);
  }
  return parts;
}

/** Whether {@linkcode withJoinDocuments} wrote this configuration. */
export function hasAdoptionMarker(config: string): boolean {
  return MARKER_LINE.test(config);
}

/** The configuration as it was before {@linkcode withJoinDocuments}. */
export function beforeAdoption(config: string): string {
  return hasAdoptionMarker(config) ? withoutJoinDocuments(config) : config;
}

/** Removes the join documents, and restores those that an adoption replaced. */
export function withoutJoinDocuments(config: string): string {
  const stored = MARKER_LINE.exec(config)?.[1];
  const replaced: string[] = stored === undefined
    ? []
    : JSON.parse(new TextDecoder().decode(Uint8Array.fromBase64(stored)));
  return joinDocuments([...replaced, ...split(config).others]);
}

/** Replaces the join documents of a configuration by `join`. */
export function withJoinDocuments(config: string, join: string): string {
  const { join: replaced, others } = split(beforeAdoption(config));
  const stored = new TextEncoder().encode(JSON.stringify(replaced)).toBase64();
  // They come first, because a line break after the last document could change its last value.
  return joinDocuments([`${MARKER}${stored}\n${join}`, ...others]);
}

/** In a generated configuration, only SideroLinkConfig has this key without indentation. */
const JOIN_URL_LINE = /^apiUrl: ["']?([^\s"']+)["']?$/m;

/** The join URL in a generated configuration. */
export function joinUrlIn(config: string): string | undefined {
  return JOIN_URL_LINE.exec(config)?.[1];
}

/** Replaces the join URL of a generated configuration, and keeps all other text. */
export function withJoinUrl(config: string, apiUrl: string): string {
  if (!/^(?:grpc|https):\/\/[^\s"']+$/.test(apiUrl)) {
    throw new CodedError(
      "invalidArgument",
      "Cannot change the join URL: the new one must be a grpc:// or https:// URL",
    );
  }
  if (joinUrlIn(config) === undefined) {
    throw new CodedError(
      "invalidArgument",
      "Cannot change the join URL: the machine's configuration has no SideroLinkConfig",
    );
  }
  return config.replace(JOIN_URL_LINE, () => writeYaml({ apiUrl }).trimEnd());
}
