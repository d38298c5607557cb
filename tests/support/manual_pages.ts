// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the manual's pages and splits them into prose and code blocks. @module */

import { join } from "node:path";
import { listFiles, readFiles, ROOT } from "../../scripts/tree.ts";

/** A fenced code block. */
export interface Block {
  /** `file:line`, for failure messages. */
  readonly location: string;
  readonly language: string;
  /** The word after the language: `lab`, `fails`, `output` or `offline`. */
  readonly mark: string | undefined;
  /** The file name in a first-line comment such as `# patch.yaml`. */
  readonly fileName: string | undefined;
  readonly text: string;
}

/** A Markdown page. */
export interface Page {
  readonly file: string;
  readonly isGenerated: boolean;
  /** The text without its code blocks. */
  readonly prose: string;
  readonly blocks: readonly Block[];
}

const FENCE = /^( *)```(\w*)(?: (\w+))?.*\n([\s\S]*?)^\1```$/gm;

/** Splits the text of a page. */
export function parsePage(file: string, source: string): Page {
  const blocks = Array.from(source.matchAll(FENCE), (match): Block => {
    const [, indent = "", language = "", mark, body = ""] = match;
    const text = body.replace(new RegExp(`^${indent}`, "gm"), "");
    return {
      location: `${file}:${source.slice(0, match.index).split("\n").length}`,
      language,
      mark,
      fileName: /^# ([\w-]+\.ya?ml)\n/.exec(text)?.[1],
      text,
    };
  });
  const isGenerated = file.startsWith("docs/generated/") || source.includes("<!-- Generated from");
  return { file, isGenerated, prose: source.replace(FENCE, ""), blocks };
}

/** Every Markdown page in the repository's root and under `docs/`. */
export function readPages(): Page[] {
  const files = listFiles().filter((file) => /^(?:docs\/.*|[^/]*)\.md$/.test(file));
  return Array.from(readFiles(files), ([file, source]) => parsePage(file, source));
}

/** One page, by its path from the repository's root. */
export function readPage(file: string): Page {
  return parsePage(file, readFiles([file]).get(file) ?? "");
}

/** The inline code spans of a page, each on one line. */
export function codeSpans({ prose }: Page): string[] {
  return Array.from(prose.matchAll(/`([^`]+)`/g), ([, span = ""]) => span.replace(/\s+/g, " "));
}

/** Whether a block runs in the lab. With the mark `fails`, its last command must fail. */
export function isRunnable({ language, mark }: Block): boolean {
  return language === "sh" && (mark === "lab" || mark === "fails");
}

/** Whether a block shows the output of the block before it. */
export function isOutput({ mark }: Block): boolean {
  return mark === "output";
}

/** Whether a block contains resources for `batuta ctl apply`. */
export function hasResources({ language, text }: Block): boolean {
  return language === "yaml" && /^metadata:/m.test(text) && !/^apiVersion:/m.test(text);
}

/** Splits a shell script into simple commands, without comments, redirections and quotes. */
export function splitCommands(script: string): string[][] {
  const tokens = /#.*|[<>]+\s*\S+|[|&;()\n]|(?:"[^"]*"|'[^']*'|[^\s|&;()<>"'])+/g;
  const commands: string[][] = [[]];
  for (const [token] of script.replaceAll("\\\n", " ").matchAll(tokens)) {
    if (/^[|&;()\n]$/.test(token)) commands.push([]);
    else if (!/^[#<>]/.test(token)) commands.at(-1)?.push(token.replace(/(["'])(.*?)\1/g, "$2"));
  }
  return commands.filter((words) => words.length > 0);
}

/** The text of the first code block of a page that contains `part`. */
export function readExample(file: string, part: string): string {
  const block = readPage(file).blocks.find(({ text }) => text.includes(part));
  if (block === undefined) throw new Error(`${file} has no example with "${part}"`);
  return block.text;
}

/** The text of a file in `docs/examples/`. */
export function readExampleFile(name: string): string {
  return Deno.readTextFileSync(join(ROOT, "docs/examples", name));
}

/** Adapts an example to a test. Throws if the example lacks one of the texts. */
export function replaceTexts(example: string, texts: Readonly<Record<string, string>>): string {
  return Object.entries(texts).reduce((result, [text, replacement]) => {
    if (!result.includes(text)) throw new Error(`The example lacks "${text}":\n${example}`);
    return result.replaceAll(text, () => replacement);
  }, example);
}
