// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts resource writes to YAML for the preview, to equivalent `ctl` commands, and to protobuf
 * for the server.
 *
 * @module
 */

import { create, toBinary } from "@bufbuild/protobuf";
import { timestampNow } from "@bufbuild/protobuf/wkt";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import {
  type Resource as WireResource,
  ResourceSchema,
} from "../../../proto/gen/cosi/resource_pb.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { yamlDocument } from "../../../resources/text/print.ts";
import { keyOf } from "../../../resources/yaml_read.ts";
import { encodeYamlSpec } from "../../../resources/yaml_spec.ts";
import { ctl, shellWord, visible } from "../text/safe.ts";
import type { Plan } from "./proposal.ts";
import { isWrite, type Step, type Write } from "./steps.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";

/** Returns the user-editable fields of a resource as YAML, or "" for no resource. */
function documentOf(
  type: ResourceType,
  resource: Resource<ResourceType> | undefined,
): string {
  if (resource === undefined) return "";
  const metadata = { ...resource.metadata, created: undefined, updated: undefined, finalizers: [] };
  // Unset messages and empty lists mean the same when they are omitted.
  const yamlSpec = encodeYamlSpec(type.schema, resource.spec)
    .replace(/^\w+: (?:null|\[\])\n/gm, "")
    // `ctl apply` reads the name of an enum value as well as its number.
    .replace(/^(\w+): (\d+)$/gm, (line, key, number) => {
      const field = type.schema.fields.find(({ name }) => keyOf(name) === key);
      const name = field?.enum?.value[Number(number)]?.name;
      return name === undefined ? line : `${key}: ${name}`;
    });
  return yamlDocument({ metadata, yamlSpec: yamlSpec || "{}\n" })
    .replace(/^ {4}version: .*\n {4}owner: .*\n {4}phase: .*\n/m, "");
}

/** The text of a patch or of manifests. */
export function dataOf(resource: Resource<ResourceType> | undefined): string {
  const spec = resource?.spec;
  return spec && "data" in spec && typeof spec.data === "string" ? spec.data : "";
}

/** Adds the date to each timestamp of a document or a diff, which YAML has only in seconds. */
export function withTimes(text: string): string {
  return text.replace(
    /^[-+ ] *seconds: (\d{10})(?=\n[-+ ] *(?:nanos|seconds): )/gm,
    (line, seconds) => `${line} # ${printTime(Number(seconds) * 1000)}`,
  );
}

/**
 * Returns YAML for display. Expands multi-line data that YAML would quote as one line because of
 * trailing spaces.
 */
export function readableOf(
  type: ResourceType,
  resource: Resource<ResourceType> | undefined,
): string {
  const lines = dataOf(resource).replace(/\n$/, "").split("\n");
  return withTimes(documentOf(type, resource)).replace(
    /^ {4}data: ".*"$/m,
    (quoted) => lines.length > 1 ? ["    data: |", ...lines].join("\n        ") : quoted,
  );
}

/**
 * Reports new lines that contain the `******` placeholder. A diff would hide them, because real
 * secrets are masked in the same way.
 */
export function findSecretPlaceholders({ id, before, after }: Write): string[] {
  const known = new Set(dataOf(before).split("\n"));
  return dataOf(after).split("\n").flatMap((line, at) =>
    !known.has(line) && /^[^#]*(?:["']\*{6}["']|jointoken=(?:\*|%2A){6})/.test(line)
      ? [
        `${id}, line ${
          at + 1
        }: ****** is a placeholder for a secret; write the real value, or leave the field out`,
      ]
      : []
  );
}

/**
 * Returns a string that is equal for equal values. Protobuf's `equals` would add reflection code to
 * the initial bundle.
 */
export function fingerprint(value: object): string {
  return JSON.stringify(value, (_, part) => {
    if (typeof part === "bigint" || part instanceof Uint8Array) return String(part);
    if (typeof part !== "object" || part === null || Array.isArray(part)) return part;
    return Object.entries(part).filter(([, field]) => field !== undefined).sort(([a], [b]) =>
      a < b ? -1 : 1
    );
  });
}

/** Returns the user-editable content of a resource for comparison, including compressed fields. */
export function contentOf({ metadata, spec }: Resource<ResourceType>): string {
  return fingerprint([metadata.labels, metadata.annotations, spec]);
}

/** Converts a resource to its protobuf form. */
export function toWire(
  type: ResourceType,
  { metadata, spec }: Resource<ResourceType>,
): WireResource {
  return create(ResourceSchema, {
    metadata: {
      ...metadata,
      version: String(metadata.version || "undefined"),
      finalizers: [...metadata.finalizers],
      created: metadata.created ?? timestampNow(),
      updated: timestampNow(),
    },
    spec: { protoSpec: toBinary(type.schema, spec) },
  });
}

const APPLY = `${ctl("apply", "-f", "-")} <<'EOF'\n`;

/**
 * Returns the `ctl apply` command. Invisible characters are shell-escaped so that they are
 * preserved.
 */
export function applying(document: string): string {
  if (visible(document, { lines: true }) === document) return `${APPLY}${document}EOF`;
  return `printf %s ${shellWord(document)} | ${ctl("apply", "-f", "-")}`;
}

/** YAML output omits compressed fields and adds indentation after Unicode line separators. */
function fitsDocument(spec: object): boolean {
  return !/[\u2028\u2029]|\["compressed\w*",\[?"\d/.test(fingerprint(spec));
}

function commandOfWrite({ type, id, before, after }: Write): string {
  const operand = id.startsWith("-") ? ["--", id] : [id];
  if (after === undefined) return ctl("delete", type.type, ...operand);
  // `ctl apply` usually keeps the lock of a cluster.
  const unlocks = before?.metadata.annotations[ANNOTATION_CLUSTER_LOCKED] !== undefined &&
    !(ANNOTATION_CLUSTER_LOCKED in after.metadata.annotations);
  return unlocks ? ctl("cluster", "unlock", ...operand) : applying(documentOf(type, after));
}

/** Returns the equivalent `ctl` commands. User text is indented, so it cannot end the heredoc. */
export function commandOf(steps: readonly Step[]): string {
  const writes = steps.filter(isWrite);
  if (writes.some(({ after }) => after && !fitsDocument(after.spec))) return "";
  return writes.map(commandOfWrite).join("\n").replaceAll(`\nEOF\n${APPLY}`, "\n---\n");
}

/** Replaces the plan's secrets in a text with their display names. */
export function masked({ secrets = {} }: Plan, text: string): string {
  return Object.entries(secrets).reduce(
    (rest, [secret, name]) => rest.replaceAll(secret, name),
    text,
  );
}
