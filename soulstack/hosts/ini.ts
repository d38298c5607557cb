// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses an Ansible inventory in INI format. @module */

import type { Value } from "../../lib/lang/template/values.ts";
import { atLine, invalid, type Inventory, variablesOf } from "./inventory.ts";
import { parsePythonLiteral } from "./python_literal.ts";

const MAX_LINE_LENGTH = 65_536;
const SECTION = /^\[([^:\]\s]+)(?::(\w+))?\]\s*(?:#.*)?$/;
const WORD_PART = /(\s+)|'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|([^\s'"\\#]+)|(#.*)|./gsy;

/** Splits a line into words as a shell does, without expanding anything. */
export function splitWords(line: string): string[] {
  const words: string[] = [];
  let isInWord = false;
  for (const [, space, single, double, escaped, bare, comment] of line.matchAll(WORD_PART)) {
    if (comment !== undefined) break;
    const part = single ?? double?.replace(/\\(["\\])/g, "$1") ?? escaped ?? bare;
    if (part === undefined && space === undefined) {
      throw invalid("A quote is not closed, or the line ends with a backslash");
    }
    if (part !== undefined) words.push((isInWord ? words.pop() : "") + part);
    isInWord = part !== undefined;
  }
  return words;
}

/** Messages do not quote the text, because it may be a part of a password. */
function parseVariable(text: string, rule: string): [string, Value] {
  const at = text.indexOf("=");
  if (at < 1) throw invalid(rule);
  return [text.slice(0, at).trim(), parsePythonLiteral(text.slice(at + 1))];
}

class IniReader {
  /** The groups that a line refers to but that no section has declared yet, with that line. */
  readonly undeclared = new Map<string, number>();
  readonly #declared: Set<string>;
  /** The parents of groups that are declared later. Ansible orders such children by their sections. */
  readonly #parents = new Map<string, string[]>();
  #group = "ungrouped";
  #kind = "hosts";

  constructor(readonly inventory: Inventory) {
    this.#declared = new Set(inventory.groupNames);
  }

  read(line: string, number: number): void {
    if (line.length > MAX_LINE_LENGTH) {
      throw invalid(`A line may have at most ${MAX_LINE_LENGTH} characters`);
    }
    const [, group, kind = "hosts"] = SECTION.exec(line) ?? [];
    if (group !== undefined && ["hosts", "children", "vars"].includes(kind)) {
      [this.#group, this.#kind] = [group, kind];
      this.inventory.addGroup(group);
      for (const parent of this.#parents.get(group) ?? []) this.inventory.addChild(parent, group);
      if (kind === "vars") return this.#refer(group, number);
      this.#declared.add(group);
      this.undeclared.delete(group);
    } else if (group !== undefined || /^\[.*\]$/.test(line)) {
      throw invalid("A section must be [GROUP], [GROUP:vars] or [GROUP:children], without spaces");
    } else if (this.#kind === "vars") {
      const tidy = line.replace(/=\s*/, "=");
      const variable = parseVariable(tidy, `A line in [${this.#group}:vars] must be NAME=VALUE`);
      this.inventory.addGroup(this.#group, variablesOf(Object.fromEntries([variable])));
    } else if (this.#kind === "children") {
      const child = /^([^:\]\s]+)\s*(?:#.*)?$/.exec(line)?.[1];
      if (child === undefined) {
        throw invalid(`A line in [${this.#group}:children] must be the name of one group`);
      }
      this.#refer(child, number);
      if (this.inventory.hasGroup(child)) this.inventory.addChild(this.#group, child);
      else this.#parents.set(child, [...this.#parents.get(child) ?? [], this.#group]);
    } else {
      const [entry = "", ...words] = splitWords(line);
      const rule = "Each word after a host must be NAME=VALUE: put a value with spaces in quotes";
      const vars = Object.fromEntries(words.map((word) => parseVariable(word, rule)));
      this.inventory.addHosts(entry, this.#group, variablesOf(vars));
    }
  }

  #refer(group: string, number: number): void {
    if (!this.#declared.has(group) && !this.undeclared.has(group)) {
      this.undeclared.set(group, number);
    }
  }
}

/** Adds the file's hosts and groups. @throws CodedError `invalidArgument` with file and line. */
export function readIniInventory(inventory: Inventory, file: string, text: string): void {
  const reader = new IniReader(inventory);
  for (const [index, line] of text.split(/\r\n?|\n/).map((each) => each.trim()).entries()) {
    try {
      if (!/^(?:[#;]|$)/.test(line)) reader.read(line, index + 1);
    } catch (error) {
      throw atLine(file, index + 1, error);
    }
  }
  for (const [group, line] of reader.undeclared) {
    throw atLine(file, line, invalid(`There is no group "${group}": add a section [${group}]`));
  }
}
