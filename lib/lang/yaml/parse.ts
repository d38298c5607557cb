// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses YAML 1.2 into a syntax tree, compatibly with Talos's YAML parser.
 *
 * Safe for untrusted input: the limits on size and nesting apply after alias expansion and are checked
 * while parsing. Errors name line, column and reason, and never quote the document.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import { readBlockScalar } from "./block_scalar.ts";
import { createPositions, Cursor, yamlError } from "./cursor.ts";
import { byteLength, MAX_YAML_BYTES } from "./expansion.ts";
import { InlineReader } from "./inline.ts";
import { MappingBuilder } from "./mapping.ts";
import { emptyNode, type YamlNode, type YamlRoot, type YamlText } from "./node.ts";

/** The maximum length of an implicit key, which is a key without `?`. */
const MAX_KEY_LENGTH = 1024;

// deno-lint-ignore no-control-regex -- what YAML forbids outside of escapes
const CONTROL = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/;

/**
 * Parses a text.
 *
 * @throws CodedError `invalidArgument`; details hold `line`, `column` and `reason` of a mistake.
 */
export function parseYaml(text: string): YamlText {
  // A character takes at most three bytes per UTF-16 unit, so most texts need no counting.
  if (text.length * 3 > MAX_YAML_BYTES && byteLength(text) > MAX_YAML_BYTES) {
    const size = (byteLength(text) / (1 << 20)).toFixed(1);
    throw new CodedError(
      "invalidArgument",
      `Cannot read YAML: the text has ${size} MiB; the limit is ${MAX_YAML_BYTES >> 20} MiB`,
    );
  }
  // Remove a byte order mark, and normalize CRLF and CR line endings.
  const unmarked = text.startsWith("\ufeff") ? text.slice(1) : text;
  const source = unmarked.includes("\r") ? unmarked.replace(/\r\n?/g, "\n") : unmarked;
  const control = CONTROL.exec(source);
  if (control !== null) {
    throw yamlError(source, "control characters are not allowed", control.index);
  }
  const roots = new BlockReader(source).readAll();
  return { length: source.length, roots, position: createPositions(source) };
}

/** The block context of a node. */
interface BlockContext {
  /** Indentation of that block; the node is indented by more. -1 at the root. */
  readonly parent: number;
  /** Whether a nested block may begin on the same line, as after a dash. */
  readonly isCompact: boolean;
}

class BlockReader {
  readonly #cursor: Cursor;
  #inline: InlineReader;

  constructor(source: string) {
    this.#cursor = new Cursor(source);
    this.#inline = new InlineReader(this.#cursor);
  }

  readAll(): YamlRoot[] {
    const cursor = this.#cursor;
    const roots: YamlRoot[] = [];
    let isSeparated = true;
    for (cursor.skip(); !cursor.isAtEnd; cursor.skip()) {
      const start = cursor.at;
      const isAtMargin = cursor.column === 0;
      if (isAtMargin && cursor.isMarkerAt(start, "...")) {
        cursor.at += 3;
        isSeparated = true;
        continue;
      }
      if (isAtMargin && isSeparated && cursor.source.charAt(start) === "%") {
        // %YAML and %TAG directives are ignored.
        const end = cursor.source.indexOf("\n", start);
        cursor.at = end === -1 ? cursor.source.length : end;
        continue;
      }
      const isMarked = isAtMargin && cursor.isMarkerAt(start, "---");
      if (isMarked) cursor.at += 3;
      else if (!isSeparated) throw cursor.error('documents must be separated by "---"');
      this.#inline = new InlineReader(cursor);
      roots.push({ node: this.#readNode({ parent: -1, isCompact: !isMarked }), start });
      this.#endLine();
      if (!cursor.isDocumentOver) throw this.#misplaced();
      isSeparated = false;
    }
    return roots;
  }

  /** Advances to the next line after a value. Only a comment may follow the value on its line. */
  #endLine(): void {
    const cursor = this.#cursor;
    cursor.skip();
    if (!cursor.isAtEnd && !cursor.isFirst) throw this.#misplaced();
    cursor.checkIndent();
  }

  /** The error for content that does not belong to any enclosing block. */
  #misplaced(): CodedError {
    const cursor = this.#cursor;
    if (cursor.isIndicator(":")) {
      return cursor.error("mapping values are not allowed in this context");
    }
    return cursor.error(
      cursor.isFirst
        ? "did not find expected key; the line is indented differently than its neighbours"
        : "did not find expected key; unexpected text follows a complete value",
    );
  }

  /** Reads the node after an indicator; an empty node if there is none. */
  #readNode(place: BlockContext, isValue = false): YamlNode {
    const cursor = this.#cursor;
    const after = cursor.at;
    cursor.skip();
    if (this.#isAbsent(place, isValue)) return emptyNode(after);
    cursor.checkIndent();
    const start = cursor.at;
    const isBlockAllowed = place.isCompact || cursor.isFirst;
    const properties = this.#inline.readProperties();
    if (properties === undefined) return this.#readContent(place, isBlockAllowed);
    const behind = cursor.at;
    cursor.skip();
    if (cursor.isFirst || cursor.isAtEnd) {
      // Properties on a line of their own apply to the whole block that follows.
      const node = this.#isAbsent(place, isValue)
        ? emptyNode(behind)
        : this.#readContent(place, true);
      return this.#inline.apply(node, properties);
    }
    if (cursor.isIndicator("-")) {
      throw cursor.error("block sequence entries are not allowed in this context");
    }
    // Properties on the line of a key apply to the key, not to its mapping.
    const node = this.#inline.apply(this.#readInline(place), properties);
    return this.#isKey(start) ? this.#readMapping(start, isBlockAllowed, node) : node;
  }

  /** Whether an indicator has no node, because the next content is another entry. */
  #isAbsent({ parent }: BlockContext, isValue: boolean): boolean {
    const cursor = this.#cursor;
    if (cursor.isDocumentOver) return true;
    if (!cursor.isFirst || cursor.column > parent) return false;
    // A list may have the same indentation as its key.
    return !(isValue && cursor.column === parent && cursor.isIndicator("-"));
  }

  #readContent(place: BlockContext, isBlockAllowed: boolean): YamlNode {
    const cursor = this.#cursor;
    if (cursor.isIndicator("-")) {
      if (isBlockAllowed) return cursor.nest(() => this.#readSequence());
      throw cursor.error("block sequence entries are not allowed in this context");
    }
    const start = cursor.at;
    if (cursor.isIndicator("?") || cursor.isIndicator(":")) {
      return this.#readMapping(start, isBlockAllowed);
    }
    const node = this.#readInline(place);
    if (this.#isKey(start)) return this.#readMapping(start, isBlockAllowed, node);
    if (isBlockAllowed && node.kind === "scalar" && node.isPlain) cursor.checkColons(start);
    return node;
  }

  #readInline({ parent }: BlockContext): YamlNode {
    const cursor = this.#cursor;
    const offset = cursor.at;
    const first = cursor.source.charAt(offset);
    if (first !== "|" && first !== ">") return this.#inline.read({ kind: "block", parent });
    const text = readBlockScalar(cursor, parent);
    return { kind: "scalar", offset, text, isPlain: false, tag: undefined };
  }

  /** Whether the text since `start` is a key: it is on one line and a colon follows. */
  #isKey(start: number): boolean {
    const cursor = this.#cursor;
    if (start < cursor.lineStart || cursor.isAtEnd) return false;
    cursor.skipBlanks();
    return cursor.isIndicator(":") && cursor.at - start <= MAX_KEY_LENGTH;
  }

  #readSequence(): YamlNode {
    const cursor = this.#cursor;
    const { at: offset, column } = cursor;
    const items: YamlNode[] = [];
    do {
      cursor.at++;
      items.push(this.#readNode({ parent: column, isCompact: true }));
      this.#endLine();
    } while (!cursor.isDocumentOver && cursor.column === column && cursor.isIndicator("-"));
    return { kind: "seq", offset, items };
  }

  /** Reads a mapping. Its first key has already been read, unless it starts with `?` or `:`. */
  #readMapping(offset: number, isBlockAllowed: boolean, firstKey?: YamlNode): YamlNode {
    const cursor = this.#cursor;
    if (!isBlockAllowed) throw this.#misplaced();
    return cursor.nest(() => {
      const column = offset - cursor.lineStart;
      const mapping = new MappingBuilder(cursor, offset);
      let key = firstKey;
      do {
        this.#readEntry(mapping, column, key);
        key = undefined;
        this.#endLine();
      } while (!cursor.isDocumentOver && cursor.column === column);
      if (!cursor.isDocumentOver && cursor.column > column) throw this.#misplaced();
      return mapping.finish();
    });
  }

  #readEntry(mapping: MappingBuilder, column: number, known: YamlNode | undefined): void {
    const cursor = this.#cursor;
    const place: BlockContext = { parent: column, isCompact: false };
    if (known === undefined && cursor.isIndicator("?")) {
      cursor.at++;
      const key = this.#readNode({ ...place, isCompact: true }, true);
      this.#endLine();
      const hasValue = !cursor.isDocumentOver && cursor.column === column &&
        cursor.isIndicator(":");
      if (hasValue) cursor.at++;
      const value = hasValue
        ? this.#readNode({ ...place, isCompact: true }, true)
        : emptyNode(cursor.at);
      mapping.add(key, value);
      return;
    }
    const key = known ?? this.#readKey();
    cursor.at++;
    mapping.add(key, this.#readNode(place, true));
  }

  /** Reads a key, and leaves the cursor at the colon after it. */
  #readKey(): YamlNode {
    const cursor = this.#cursor;
    const start = cursor.at;
    if (cursor.isIndicator(":")) return emptyNode(start);
    if (cursor.isIndicator("-")) {
      throw cursor.error("did not find expected key; found a list item inside a mapping");
    }
    const properties = this.#inline.readProperties();
    const key = this.#inline.apply(this.#inline.read({ kind: "key" }), properties);
    if (!this.#isKey(start)) throw cursor.error("could not find expected ':' after a key", start);
    return key;
  }
}
