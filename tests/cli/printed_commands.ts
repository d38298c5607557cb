// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the `ctl` commands that a source file can print. @module */

/** Stands for a value that is inserted at run time. */
export const VALUE = "VALUE";
/** Stands for any number of further words. */
export const MORE = "…";

/** One command in a source file. */
export interface PrintedCommand {
  readonly line: number;
  /** The words after `ctl`. */
  readonly words: readonly string[];
  /** A sentence only names the command, and does not tell the reader to run it as it is. */
  readonly isMention: boolean;
}

type Node = Deno.lint.Node;

const COMMAND =
  /(?<before>\w* ?["`]?)(?:batuta |(?<=["`]))ctl (?<rest>(?:'[^'\n]*'|[^"`\n#|;>]|(?<=<[\w-]+)>)+)/g;
const WORD = /(?:'[^']*'|\S)+/g;
const PLACEHOLDER = /<[\w-]+>|\b[A-Z][A-Z_-]+\b/g;

function textOf(node: Node): string {
  // A regular expression matches commands, and prints none.
  if (node.type === "Literal") return "regex" in node && node.regex ? VALUE : String(node.value);
  if (node.type === "TemplateLiteral") return node.quasis.map(({ cooked }) => cooked).join(VALUE);
  return isConcatenation(node) ? textOf(node.left) + textOf(node.right) : VALUE;
}

function isConcatenation(node: Node): node is Deno.lint.BinaryExpression {
  return node.type === "BinaryExpression" && node.operator === "+";
}

/** Every list of words that a list of arguments can have. Constants of the same function are followed. */
function variantsOf(node: Node, constants: ReadonlyMap<string, Node>): string[][] {
  const constant = node.type === "Identifier" ? constants.get(node.name) : undefined;
  if (constant !== undefined) return variantsOf(constant, constants);
  if (node.type === "ConditionalExpression") {
    return [node.consequent, node.alternate].flatMap((branch) => variantsOf(branch, constants));
  }
  return node.type === "ArrayExpression" ? combine(node.elements, constants) : [[MORE]];
}

function wordsOf(node: Node): string[] {
  return node.type === "ConditionalExpression"
    ? [node.consequent, node.alternate].flatMap(wordsOf)
    : [textOf(node)];
}

function combine(elements: readonly Node[], constants: ReadonlyMap<string, Node>): string[][] {
  return elements.reduce((starts: string[][], element) => {
    const ends = element.type === "SpreadElement"
      ? variantsOf(element.argument, constants)
      : wordsOf(element).map((word) => [word]);
    return starts.flatMap((start) => ends.map((end) => [...start, ...end]));
  }, [[]]);
}

/** Reads texts, and the calls of `ctl()` and `commandRemedy()`. It works only in a test. */
export function findPrintedCommands(file: string, source: string): PrintedCommand[] {
  const found: PrintedCommand[] = [];
  const constants = new Map<string, Node>();
  const add = (node: Node, words: readonly string[], isMention = false): void => {
    const line = source.slice(0, node.range[0]).split("\n").length;
    // The words after a computed option cannot be judged.
    const end = words.indexOf(`--${VALUE}`);
    found.push({ line, words: end < 0 ? words : [...words.slice(0, end), MORE], isMention });
  };
  const readText = (node: Node & { readonly parent: Node }): void => {
    if (isConcatenation(node.parent)) return;
    for (const { groups: { before = "", rest = "" } = {} } of textOf(node).matchAll(COMMAND)) {
      // In a table of examples, two spaces start the comment.
      const words: string[] = rest.split("  ")[0]?.replace(PLACEHOLDER, VALUE).match(WORD) ?? [];
      const isQuoted = /["`]$/.test(before);
      add(node, words, isQuoted && !/^run /i.test(before) && !words.includes(VALUE));
    }
  };
  const visitor: Deno.lint.LintVisitor = {
    Literal: readText,
    TemplateLiteral: readText,
    BinaryExpression: readText,
    FunctionDeclaration: () => constants.clear(),
    VariableDeclarator({ id, init }) {
      if (id.type === "Identifier" && init) constants.set(id.name, init);
    },
    CallExpression(call) {
      const name = call.callee.type === "Identifier" ? call.callee.name : "";
      const [, args] = call.arguments;
      if (name === "ctl") combine(call.arguments, constants).forEach((words) => add(call, words));
      if (name === "commandRemedy" && args) {
        variantsOf(args, constants).forEach((words) => add(call, words));
      }
    },
  };
  Deno.lint.runPlugin(
    { name: "commands", rules: { find: { create: () => visitor } } },
    file,
    source,
  );
  return found;
}
