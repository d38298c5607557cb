// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses templates. It accepts exactly the syntax of Go's `text/template`. @module */

import { type Token, tokenize } from "./lexer.ts";
import type { Branch, Command, Node, Operand, ParsedTemplates, Pipe } from "./nodes.ts";
import { readCharacter, readNumber } from "./numbers.ts";
import { quote, unquote } from "./quoting.ts";
import { templateError, type TemplateSource, unknownFunctionError } from "./template_error.ts";

/** The maximum nesting depth of blocks and parentheses, far above that of real templates. */
const MAX_DEPTH = 200;

interface Body {
  readonly nodes: readonly Node[];
  /** The keyword that ended the body. It has already been consumed. */
  readonly end: "end" | "else" | "file";
}

class Parser {
  readonly #source: TemplateSource;
  readonly #hasFunction: (name: string) => boolean;
  readonly #tokens: readonly Token[];
  readonly #defined = new Map<string, readonly Node[]>();
  #at = 0;
  #variables: string[] = ["$"];
  #loops = 0;
  #depth = 0;

  constructor(source: TemplateSource, hasFunction: (name: string) => boolean) {
    this.#source = source;
    this.#hasFunction = hasFunction;
    this.#tokens = tokenize(source);
  }

  run(): ParsedTemplates {
    const nodes: Node[] = [];
    while (true) {
      if (
        this.#peek(0).kind === "open" && this.#peek(1).text === "define" &&
        this.#peek(1).kind === "keyword"
      ) {
        this.#at += 2;
        const name = this.#nameOf("define");
        this.#expectClose("define");
        this.#define(name);
        continue;
      }
      const body = this.#body(true);
      nodes.push(...body.nodes);
      if (body.end === "file") return { main: nodes, defined: this.#defined };
    }
  }

  #peek(ahead = 0): Token {
    return this.#tokens[Math.min(this.#at + ahead, this.#tokens.length - 1)] as Token;
  }

  #next(): Token {
    const token = this.#peek();
    this.#at++;
    return token;
  }

  #refuse({ offset }: { readonly offset: number }, reason: string): never {
    throw templateError("parse", this.#source, offset, reason);
  }

  #expectClose(context: string): void {
    const token = this.#next();
    if (token.kind !== "close") {
      this.#refuse(token, `unexpected ${shown(token)} in "${context}"`);
    }
  }

  #nameOf(context: string): string {
    const token = this.#next();
    const name = token.kind === "rawString"
      ? token.text
      : token.kind === "string"
      ? unquote(token.text, '"')
      : undefined;
    return name ?? this.#refuse(token, `"${context}" must be followed by a name in quotes`);
  }

  /** Parses the body of a named template, which has its own variable scope. */
  #define(name: string): void {
    const [variables, loops] = [this.#variables, this.#loops];
    this.#variables = ["$"];
    this.#loops = 0;
    const start = this.#peek();
    const { nodes, end } = this.#nested(start, () => this.#body(false));
    if (end !== "end") this.#refuse(start, `the template ${quote(name)} has no "end"`);
    [this.#variables, this.#loops] = [variables, loops];
    const before = this.#defined.get(name);
    if (before === undefined || isBlank(before)) this.#defined.set(name, nodes);
    else if (!isBlank(nodes)) this.#refuse(start, `the template ${quote(name)} is defined twice`);
  }

  #nested<T>(token: Token, read: () => T): T {
    if (++this.#depth > MAX_DEPTH) {
      this.#refuse(token, `the template is nested deeper than ${MAX_DEPTH} levels`);
    }
    const result = read();
    this.#depth--;
    return result;
  }

  /** Parses nodes up to `end` or `else`. At the top level, it also stops at the next `define`. */
  #body(isTop: boolean): Body {
    const nodes: Node[] = [];
    while (true) {
      const token = this.#next();
      if (token.kind === "end") {
        if (isTop) return { nodes, end: "file" };
        this.#refuse(token, 'a block has no "end"');
      }
      if (token.kind === "text") {
        nodes.push({ kind: "text", text: token.text });
        continue;
      }
      const word = this.#peek();
      if (word.kind !== "keyword") {
        nodes.push({ kind: "print", pipe: this.#pipe("command", "close") });
        continue;
      }
      if (isTop && word.text === "define") {
        this.#at--;
        return { nodes, end: "end" };
      }
      this.#at++;
      if (word.text === "end" || word.text === "else") {
        if (isTop) this.#refuse(word, `"${word.text}" has no matching "if", "with" or "range"`);
        if (word.text === "end") this.#expectClose("end");
        return { nodes, end: word.text };
      }
      nodes.push(this.#nested(word, () => this.#keyword(word)));
    }
  }

  #keyword(word: Token): Node {
    switch (word.text) {
      case "if":
      case "with":
      case "range":
        return this.#branch(word.text);
      case "break":
      case "continue":
        if (this.#loops === 0) this.#refuse(word, `"${word.text}" is allowed only inside "range"`);
        this.#expectClose(word.text);
        return { kind: word.text };
      case "template":
      case "block": {
        const name = this.#nameOf(word.text);
        const hasPipe = word.text === "block" || this.#peek().kind !== "close";
        const pipe = hasPipe ? this.#pipe(word.text, "close") : undefined;
        if (!hasPipe) this.#at++;
        if (word.text === "block") this.#define(name);
        return { kind: "template", name, pipe, offset: word.offset };
      }
      default:
        return this.#refuse(word, `"${word.text}" is allowed only at the top level of a template`);
    }
  }

  #branch(kind: Branch["kind"]): Branch {
    const outer = this.#variables.length;
    const pipe = this.#pipe(kind, "close");
    if (kind === "range") this.#loops++;
    const { nodes: body, end } = this.#body(false);
    if (kind === "range") this.#loops--;
    const otherwise = end === "else" ? this.#otherwise(kind) : [];
    this.#variables.length = outer;
    return { kind, pipe, body, otherwise };
  }

  /**
   * Parses the part after `else`. `else if` and `else with` share the `end` of the outer branch.
   */
  #otherwise(kind: Branch["kind"]): readonly Node[] {
    const word = this.#peek();
    if (word.kind === "keyword" && word.text === kind && kind !== "range") {
      this.#at++;
      return [this.#nested(word, () => this.#branch(kind))];
    }
    this.#expectClose("else");
    const { nodes, end } = this.#body(false);
    if (end !== "end") this.#refuse(word, `"${kind}" has more than one "else"`);
    return nodes;
  }

  #pipe(context: string, end: "close" | ")"): Pipe {
    const start = this.#peek();
    const { variables, assigns } = this.#declarations(context);
    const commands: Command[] = [];
    while (true) {
      const token = this.#peek();
      if (isEnd(token, end)) {
        this.#at++;
        if (commands.length === 0) this.#refuse(token, `"${context}" has no value`);
        return { variables, assigns, commands, offset: start.offset };
      }
      const command = this.#command();
      const [{ kind }] = command.operands;
      if (
        commands.length > 0 &&
        (kind === "constant" || kind === "number" || kind === "dot" || kind === "nil")
      ) {
        this.#refuse(token, 'what follows a "|" must be a function');
      }
      commands.push(command);
    }
  }

  #declarations(context: string): Pick<Pipe, "variables" | "assigns"> {
    const variables: string[] = [];
    while (this.#peek().kind === "variable") {
      const [variable, sign] = [this.#peek(), this.#peek(1)];
      if (sign.kind !== "sign" || ![":=", "=", ","].includes(sign.text)) break;
      this.#at += 2;
      variables.push(variable.text);
      this.#variables.push(variable.text);
      if (sign.text !== ",") return { variables, assigns: sign.text === "=" };
      if (context !== "range" || variables.length > 1) {
        this.#refuse(variable, `"${context}" declares too many variables`);
      }
      const after = this.#peek();
      if (after.kind !== "variable" && after.kind !== "close") {
        this.#refuse(after, '"range" can only assign to variables');
      }
    }
    return { variables, assigns: false };
  }

  #command(): Command {
    const { offset } = this.#peek();
    const operands: Operand[] = [];
    while (true) {
      const operand = this.#operand();
      const token = this.#peek();
      if (operand === undefined) this.#refuse(token, `expected a value, but found ${shown(token)}`);
      operands.push(operand);
      if (token.kind === "close" || isSign(token, ")")) break;
      if (isSign(token, "|")) {
        this.#at++;
        break;
      }
      if (!token.spaced) {
        this.#refuse(token, `${shown(token)} must be separated from the previous value by a space`);
      }
    }
    const [first, ...rest] = operands as [Operand, ...Operand[]];
    return { operands: [first, ...rest], offset };
  }

  #operand(): Operand | undefined {
    const token = this.#peek();
    const { offset } = token;
    const takesPath = ["field", "variable"].includes(token.kind) || isSign(token, "(");
    const term = this.#term(token);
    if (term === undefined) return undefined;
    const path: string[] = [];
    while (this.#peek().kind === "field" && !this.#peek().spaced) path.push(this.#next().text);
    if (path.length > 0 && !takesPath) {
      this.#refuse(token, `${shown(token)} has no fields`);
    }
    return "path" in term
      ? { ...term, path: [...term.path, ...path], offset }
      : { ...term, offset };
  }

  /** Parses one value without its trailing `.field` path. Consumes nothing if there is no value. */
  #term(token: Token): Operand | undefined {
    const { offset, text } = token;
    const start = this.#at++;
    switch (token.kind) {
      case "identifier":
        if (!this.#hasFunction(text)) {
          throw unknownFunctionError("parse", this.#source, token.offset, text);
        }
        return { kind: "function", name: text, offset };
      case "dot":
      case "nil":
        return { kind: token.kind, offset };
      case "bool":
        return { kind: "constant", value: text === "true", offset };
      case "field":
        return { kind: "field", path: [text], offset };
      case "variable":
        if (!this.#variables.includes(text)) this.#refuse(token, `there is no variable "${text}"`);
        return { kind: "variable", name: text, path: [], offset };
      case "number":
      case "character":
      case "string":
      case "rawString":
        return this.#constant(token);
      default:
        if (isSign(token, "(")) {
          const pipe = this.#nested(token, () => this.#pipe("()", ")"));
          return { kind: "pipe", pipe, path: [], offset };
        }
        this.#at = start;
        return undefined;
    }
  }

  #constant(token: Token): Operand {
    const { kind, text, offset } = token;
    if (kind === "rawString") return { kind: "constant", value: text.replaceAll("\r", ""), offset };
    if (kind === "string") {
      const value = unquote(text, '"') ??
        this.#refuse(token, "invalid escape sequence in a string");
      return { kind: "constant", value, offset };
    }
    if (kind === "character") {
      const code = readCharacter(text) ??
        this.#refuse(token, "single quotes must enclose exactly one character");
      return { kind: "number", value: code, integer: code, offset };
    }
    const number = readNumber(text);
    return typeof number === "string"
      ? this.#refuse(token, number)
      : { kind: "number", ...number, offset };
  }
}

function isSign({ kind, text }: Token, sign: string): boolean {
  return kind === "sign" && text === sign;
}

function isEnd(token: Token, end: "close" | ")"): boolean {
  return end === "close" ? token.kind === "close" : isSign(token, end);
}

/** Whether a template is empty. An empty template may be redefined. */
function isBlank(nodes: readonly Node[]): boolean {
  return nodes.every((node) => node.kind === "text" && node.text.trim() === "");
}

/** Describes a token for an error message. */
function shown({ kind, text }: Token): string {
  if (kind === "close") return '"}}"';
  if (kind === "end") return "the end of the template";
  if (kind === "field") return `".${text}"`;
  return kind === "string" || kind === "rawString" ? "a string" : `"${text}"`;
}

/**
 * Reads a template.
 *
 * @param hasFunction Whether there is a function of that name: an unknown one is an error here.
 */
export function parseTemplate(
  source: TemplateSource,
  hasFunction: (name: string) => boolean,
): ParsedTemplates {
  return new Parser(source, hasFunction).run();
}
