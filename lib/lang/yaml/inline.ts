// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses YAML flow syntax: scalars, `[]` and `{}` collections, aliases, anchors and tags.
 *
 * @module
 */

import type { Cursor } from "./cursor.ts";
import { type PlainContext, readPlain, readQuoted, startsPlain } from "./inline_scalar.ts";
import { MappingBuilder } from "./mapping.ts";
import { emptyNode, type YamlNode } from "./node.ts";

/** The properties that precede a node: an anchor, a tag, or both. */
export interface Properties {
  readonly anchor: string | undefined;
  readonly tag: string | undefined;
}

const FLOW: PlainContext = { kind: "flow" };

/** Reads the nodes of one document. Anchors are scoped to that document. */
export class InlineReader {
  readonly #cursor: Cursor;
  /** An anchor maps to `undefined` while its node is being parsed. */
  readonly #anchors = new Map<string, YamlNode | undefined>();

  constructor(cursor: Cursor) {
    this.#cursor = cursor;
  }

  /** Reads an anchor and a tag, and skips the whitespace after them on the same line. */
  readProperties(): Properties | undefined {
    const cursor = this.#cursor;
    let anchor: string | undefined;
    let tag: string | undefined;
    for (;;) {
      const char = cursor.source.charAt(cursor.at);
      if (char === "&" && anchor === undefined) {
        anchor = this.#readWord(/[\w-]*/y, "an anchor needs a name");
        this.#anchors.set(anchor, undefined);
      } else if (char === "!" && tag === undefined) tag = this.#readTag();
      else break;
      cursor.skipBlanks();
    }
    return anchor === undefined && tag === undefined ? undefined : { anchor, tag };
  }

  #readWord(pattern: RegExp, problem: string): string {
    const cursor = this.#cursor;
    pattern.lastIndex = cursor.at + 1;
    const word = pattern.exec(cursor.source)?.[0] ?? "";
    if (word === "") throw cursor.error(problem);
    cursor.at += 1 + word.length;
    return word;
  }

  #readTag(): string {
    const cursor = this.#cursor;
    const pattern = /!(?:<[^\s>]*>|[^\s,[\]{}]*)/y;
    pattern.lastIndex = cursor.at;
    const tag = pattern.exec(cursor.source)?.[0] ?? "!";
    cursor.at += tag.length;
    return tag.replace(/^!<(.*)>$/, "$1").replace("tag:yaml.org,2002:", "!!");
  }

  /** Applies an anchor and a tag to a node. */
  apply(node: YamlNode, properties: Properties | undefined): YamlNode {
    if (properties === undefined) return node;
    const { anchor, tag } = properties;
    const tagged = tag === undefined || node.kind !== "scalar"
      ? node
      // The non-specific tag "!" only marks the scalar as a string.
      : { ...node, ...(tag === "!" ? { isPlain: false } : { tag }) };
    if (anchor !== undefined) this.#anchors.set(anchor, tagged);
    return tagged;
  }

  /** Reads a node without properties. */
  read(context: PlainContext): YamlNode {
    const cursor = this.#cursor;
    const offset = cursor.at;
    switch (cursor.source.charAt(offset)) {
      case "[":
        return cursor.nest(() => this.#readFlowSequence());
      case "{":
        return cursor.nest(() => this.#readFlowMapping());
      case "*":
        return this.#readAlias();
      case "'":
      case '"':
        return {
          kind: "scalar",
          offset,
          text: readQuoted(cursor),
          isPlain: false,
          tag: undefined,
        };
    }
    if (!startsPlain(cursor.source, offset, context.kind === "flow")) {
      throw cursor.error(
        cursor.source.startsWith("```", offset)
          ? "found a Markdown code fence (```); remove that line"
          : "did not find expected node content; a string that begins with this character needs quotes",
      );
    }
    return {
      kind: "scalar",
      offset,
      text: readPlain(cursor, context),
      isPlain: true,
      tag: undefined,
    };
  }

  #readAlias(): YamlNode {
    const cursor = this.#cursor;
    const offset = cursor.at;
    const name = this.#readWord(/[\w-]*/y, "an alias needs a name");
    const node = this.#anchors.get(name);
    if (node !== undefined) {
      cursor.countAlias(node, offset);
      return node;
    }
    // Omit the name from the error: it may be a password that begins with an asterisk.
    throw cursor.error(
      this.#anchors.has(name)
        ? "an anchor contains itself"
        : "an alias without an anchor; a string that begins with * needs quotes",
      offset,
    );
  }

  /** Reads an item inside brackets, which may be absent. */
  #readFlowItem(): YamlNode {
    const cursor = this.#cursor;
    const offset = cursor.at;
    cursor.skip();
    const properties = this.readProperties();
    if (properties !== undefined) cursor.skip();
    const isAbsent = cursor.isAtEnd || (",:]}".includes(cursor.source.charAt(cursor.at)) &&
      !startsPlain(cursor.source, cursor.at, true));
    return this.apply(isAbsent ? emptyNode(offset) : this.read(FLOW), properties);
  }

  #readFlowSequence(): YamlNode {
    const cursor = this.#cursor;
    const offset = cursor.at++;
    const items: YamlNode[] = [];
    while (!this.#isClosed("]", offset)) {
      const start = cursor.at;
      this.#refuseComma();
      const isExplicit = this.#skipQuestionMark();
      const item = this.#readFlowItem();
      cursor.skip();
      if (isExplicit || cursor.source.charAt(cursor.at) === ":") {
        // A single key-value pair in a sequence is a mapping with one entry.
        const pair = new MappingBuilder(cursor, start);
        pair.add(item, this.#readFlowValue());
        items.push(pair.finish());
      } else items.push(item);
      this.#endItem("]");
    }
    return { kind: "seq", offset, items };
  }

  #readFlowMapping(): YamlNode {
    const cursor = this.#cursor;
    const offset = cursor.at++;
    const mapping = new MappingBuilder(cursor, offset);
    while (!this.#isClosed("}", offset)) {
      this.#refuseComma();
      this.#skipQuestionMark();
      const key = this.#readFlowItem();
      mapping.add(key, this.#readFlowValue());
      this.#endItem("}");
    }
    return mapping.finish();
  }

  #refuseComma(): void {
    const cursor = this.#cursor;
    if (cursor.source.charAt(cursor.at) === ",") {
      throw cursor.error("did not find expected node content in front of a comma");
    }
  }

  #skipQuestionMark(): boolean {
    const isExplicit = this.#cursor.isIndicator("?");
    if (isExplicit) this.#cursor.at++;
    return isExplicit;
  }

  #readFlowValue(): YamlNode {
    const cursor = this.#cursor;
    cursor.skip();
    if (cursor.source.charAt(cursor.at) !== ":") return emptyNode(cursor.at);
    cursor.at++;
    return this.#readFlowItem();
  }

  /** Whether the collection ends here. If so, consumes the closing bracket. */
  #isClosed(bracket: "]" | "}", opened: number): boolean {
    const cursor = this.#cursor;
    cursor.skip();
    if (cursor.isAtEnd) throw cursor.error("a bracket is never closed", opened);
    if (cursor.source.charAt(cursor.at) !== bracket) return false;
    cursor.at++;
    return true;
  }

  #endItem(bracket: "]" | "}"): void {
    const cursor = this.#cursor;
    cursor.skip();
    const char = cursor.source.charAt(cursor.at);
    if (char === ",") cursor.at++;
    else if (char !== bracket && !cursor.isAtEnd) {
      throw cursor.error(`did not find expected "," or "${bracket}"`);
    }
  }
}
