// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds a YAML mapping: requires unique string keys and resolves `<<` merge keys. @module */

import type { Cursor } from "./cursor.ts";
import type { MapEntry, MapNode, YamlNode } from "./node.ts";
import { showKeyOf } from "./shown.ts";

/** The maximum number of mappings that one `<<` may merge. */
const MAX_MERGED = 100;

/** Collects the entries of a mapping while it is parsed. */
export class MappingBuilder {
  readonly #cursor: Cursor;
  readonly #offset: number;
  readonly #entries: MapEntry[] = [];
  readonly #merged: MapEntry[] = [];
  readonly #seen = new Set<string>();

  constructor(cursor: Cursor, offset: number) {
    this.#cursor = cursor;
    this.#offset = offset;
  }

  add(key: YamlNode, value: YamlNode): void {
    if (key.kind !== "scalar") {
      throw this.#cursor.error(
        "a mapping key must be a string, not a list or a mapping",
        key.offset,
      );
    }
    if (key.isPlain && key.text === "<<") {
      this.#merge(value);
      return;
    }
    if (this.#seen.has(key.text)) {
      const name = JSON.stringify(showKeyOf({ key: key.text, value }));
      throw this.#cursor.error(`mapping key ${name} already defined`, key.offset, {
        duplicateKey: showKeyOf({ key: key.text, value }),
      });
    }
    this.#seen.add(key.text);
    this.#entries.push({ key: key.text, keyOffset: key.offset, value });
  }

  #merge(value: YamlNode): void {
    const sources = value.kind === "seq" ? value.items : [value];
    if (sources.length > MAX_MERGED || sources.some(({ kind }) => kind !== "map")) {
      throw this.#cursor.error(
        "map merge requires map or sequence of maps as the value",
        value.offset,
      );
    }
    for (const source of sources) {
      if (source.kind !== "map") continue;
      // Merged entries are copied, so a chain of merges could expand a small input enormously.
      this.#cursor.countCopies(source.entries.length, value.offset);
      for (const entry of source.entries) this.#merged.push(entry);
    }
  }

  /**
   * Returns the mapping. Its own keys override merged keys, and earlier merges override later ones.
   */
  finish(): MapNode {
    for (const entry of this.#merged) {
      if (!this.#seen.has(entry.key)) this.#entries.push(entry);
      this.#seen.add(entry.key);
    }
    return { kind: "map", offset: this.#offset, entries: this.#entries };
  }
}
