// SPDX-License-Identifier: AGPL-3.0-or-later

/** The made-up settings of emulated releases that are newer than the server's field tables. @module */

import { writeYaml, type YamlValue } from "../lib/lang/yaml/write.ts";
import { notRegistered } from "../talos/config/config_load.ts";
import { parseDocuments } from "../talos/config/documents.ts";
import { MAIN_KIND } from "../talos/config/schema/schema.ts";
import { isUnknownKind } from "../talos/config/schema/unknown_document.ts";
import { listUnknownFields } from "../talos/config/schema/unknown_fields.ts";

const NEWER_DOCUMENT = {
  kind: "LabExampleConfig",
  fields: ["apiVersion", "kind", "name", "settings"],
};

/** It takes a string. */
const NEWER_FIELD = "machine.features.labExample";

/** Refuses every other unknown setting. Like that of Talos, the message has the values. */
export function refusalOfNewer(text: string): { readonly message: string } | undefined {
  const documents = parseDocuments(text);
  const unknown: [string, unknown][] = [];
  for (const { kind, value } of documents.filter(({ kind }) => isUnknownKind(kind))) {
    if (kind !== NEWER_DOCUMENT.kind) return { message: notRegistered(kind, MAIN_KIND) };
    unknown.push(...Object.entries(value).filter(([key]) => !NEWER_DOCUMENT.fields.includes(key)));
  }
  for (const { id, value } of listUnknownFields(documents)) {
    if (id !== NEWER_FIELD) unknown.push([id, value]);
    else if (value !== null && typeof value === "object") {
      return { message: `cannot construct !!${Array.isArray(value) ? "seq" : "map"} into string` };
    }
  }
  if (unknown.length === 0) return undefined;
  const keys = writeYaml(Object.fromEntries(unknown) as YamlValue);
  return { message: `unknown keys found during decoding:\n${keys}` };
}
