// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Adds the server's documents to the partial configuration of a machine in maintenance mode.
 *
 * Talos replaces a partial configuration as a whole, and its other documents may be what connects
 * the machine. So they are kept, and a comment records which documents are the server's.
 *
 * @module
 */

import { writeYaml } from "../../lib/lang/yaml/write.ts";
import { type ConfigModel, documentId, encodeConfig, loadConfig } from "./config_load.ts";
import { parseDocuments } from "./documents.ts";
import { MAIN_KIND } from "./schema/schema.ts";
import { insertSecrets, secretsHeaderOf, type SecretValue } from "./secret_values.ts";
import { type PlainDocument, trustDocument } from "./site.ts";

const HEADER = "# batuta-documents: ";
const HEADER_LINE = /^# batuta-documents: (.*)$/m;

function modelOf(documents: readonly PlainDocument[]): ConfigModel {
  return documents.flatMap((document) => loadConfig(writeYaml(document)));
}

/**
 * Replaces the server's documents. A document from another source wins over one with the same kind
 * and name. A complete configuration is returned unchanged.
 *
 * @param present Empty for a machine without a configuration.
 * @throws CodedError `invalidArgument` if `present` cannot be read.
 */
export function withServerDocuments(
  present: string,
  documents: readonly PlainDocument[],
  secrets: ReadonlyMap<string, SecretValue> = new Map(),
): string {
  const owned = HEADER_LINE.exec(present)?.[1]?.split(" ");
  if (owned === undefined && documents.length === 0) return present;
  const before = parseDocuments(present).length === 0 ? [] : loadConfig(present);
  if (before.some(({ kind }) => kind === MAIN_KIND)) return present;
  const kept = before.filter((document) => !owned?.includes(documentId(document)));
  const taken = new Set(kept.map(documentId));
  // Talos refuses a configuration without documents.
  const wanted = kept.length + documents.length === 0 ? [trustDocument("")] : documents;
  const added = modelOf(wanted).filter((document) => !taken.has(documentId(document)));
  if (added.length === 0) return owned === undefined ? present : encodeConfig(kept);
  // Only the server's documents get secrets: the others come from the machine.
  const own = insertSecrets(encodeConfig(added), secrets);
  const secretsHeader = secretsHeaderOf(own);
  return `${secretsHeader}${HEADER}${added.map(documentId).join(" ")}\n` +
    encodeConfig([...kept, ...loadConfig(own)]);
}
