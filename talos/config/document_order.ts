// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells where Talos ignores the order of a configuration's documents. @module */

import {
  type ConfigModel,
  documentId,
  encodeConfig,
  loadConfig,
  type ModelDocument,
} from "./config_load.ts";
import { secretsHeaderOf, withoutSecrets } from "./secret_values.ts";

/**
 * Talos looks these up by name. Within other kinds the order may decide, as for link aliases and
 * firewall rules.
 */
const UNORDERED_KINDS: ReadonlySet<string> = new Set([
  "DHCPv4Config",
  "DHCPv6Config",
  "ExistingVolumeConfig",
  "ExtensionServiceConfig",
  "Layer2VIPConfig",
  "RawVolumeConfig",
  "RegistryAuthConfig",
  "RegistryMirrorConfig",
  "RegistryTLSConfig",
  "SwapVolumeConfig",
  "UserVolumeConfig",
  "VolumeConfig",
]);

/** Sorts the documents of each unordered kind as `example` has them. Further ones come last. */
export function inOrderOf(model: ConfigModel, example: ConfigModel): ConfigModel {
  const ranks = new Map(example.map((document, index) => [documentId(document), index]));
  const rankOf = (document: ModelDocument): number => ranks.get(documentId(document)) ?? ranks.size;
  return [...Map.groupBy(model, ({ kind }) => kind)].flatMap(([kind, documents]) =>
    UNORDERED_KINDS.has(kind) ? documents.toSorted((a, b) => rankOf(a) - rankOf(b)) : documents
  );
}

/** Whether two generated configurations differ, but only in an order that Talos ignores. */
export function isReordered(one: string, other: string): boolean {
  if (one === other || sortedDocuments(one) !== sortedDocuments(other)) return false;
  const example = loadConfig(one);
  // A value that has become a write-only secret is redacted from then on, which is a change.
  const print = (text: string): string =>
    encodeConfig(
      inOrderOf(withoutSecrets(loadConfig(text), text), example)
        .toSorted((a, b) => a.kind.localeCompare(b.kind)),
    );
  return print(one) === print(other);
}

function sortedDocuments(config: string): string {
  return config.slice(secretsHeaderOf(config).length).split(/^---\n/m).sort().join("---\n");
}
