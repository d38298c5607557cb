// SPDX-License-Identifier: AGPL-3.0-or-later

/** Collects what the files of a role mention, set and do. It reads Jinja only as text. @module */

import type { Node } from "../document/node.ts";
import type { SourcePosition } from "../finding.ts";
import { shortNameOf } from "../modules/ansible_actions.ts";
import type { Use } from "../modules/ansible_differences.ts";

export interface PlacedUse {
  readonly use: Use;
  readonly place: SourcePosition;
  /** Whether no condition can skip it. */
  readonly isCertain: boolean;
  /** Whether the role's defaults skip it. */
  readonly isOff?: boolean;
}

/** The keywords that the tasks of a block inherit. */
export type Keywords = ReadonlyMap<string, Node>;

const INHERITED = ["delegate_to", "run_once", "throttle", "become", "connection"];
const KEYWORD =
  /^(?:name|when|tags|vars|args|register|notify|listen|loop|loop_control|with_\w+|until|retries|delay|\w+_when|ignore_\w+|become\w*|delegate_\w+|run_once|throttle|connection|check_mode|diff|no_log|environment|async|poll|timeout|any_errors_fatal|collections|module_defaults|debugger|remote_user|port)$/;
const HOSTVAR =
  /\bhostvars\[(?! *inventory_hostname *\])(?:[^[\]]|\[(?:[^[\]]|\[[^\]]*\])*\])*\](?:\.(?:get\(['"])?(\w+)|\[['"](\w+)['"])|['"]extract['"], *hostvars, *\[?['"](\w+)/g;
const LOOKUP =
  /\b(?:lookup|query|q)\( *['"](?:ansible\.builtin\.)?([\w.]+)['"], *(?:['"]([^'"]*))?/g;
/** Conditions on hosts only choose among them, so they make nothing uncertain. */
const CONDITION = /\{%[-+]? *(endif|if|elif|else)\b(?:(.*?)-?%\})?/g;

export function wordsOf(text: string): string[] {
  return text.match(/\w+/g) ?? [];
}

export function fileNamesOf(text: string): string[] {
  return text.match(/[\p{L}\p{N}_.@+-]+/gu) ?? [];
}

export function keywordsOf(task: Node, outer: Keywords): Keywords {
  return new Map([...outer, ...task.entries.entries().filter(([key]) => INHERITED.includes(key))]);
}

function linesOf({ items, entries, place }: Node): string[] {
  return [`${place.file}:${place.line}`, ...[...items, ...entries.values()].flatMap(linesOf)];
}

function usesInLine(line: string): [Use, number][] {
  return [
    ...line.matchAll(HOSTVAR).map(({ 1: a, 2: b, 3: c, index }): [Use, number] => [
      { kind: "hostvar", name: a ?? b ?? c ?? "" },
      index,
    ]),
    ...line.matchAll(LOOKUP).map(({ 1: name = "", 2: term = "", index }): [Use, number] => [
      // Whether an environment variable is set shows only on the host.
      { kind: "lookup", name, term: name === "env" ? "" : term },
      index,
    ]),
  ];
}

export class RoleUses {
  readonly uses: PlacedUse[] = [];
  /** The first place of each word outside comments. */
  readonly words = new Map<string, SourcePosition>();
  /** The texts outside comments that could be the name of a file. */
  readonly fileNames = new Set<string>();
  /** The names of `register` and `set_fact`. */
  readonly computed = new Set<string>();
  /** The names in `defaults/` and `vars/`. */
  readonly declared = new Set<string>();
  /** The lines of the tasks that certainly run, and the sources of their templates. */
  readonly #certainLines = new Set<string>();
  readonly #certainTemplates: string[] = [];
  /** For the lines of each task, whether the defaults skip it on every way to it. */
  readonly #offLines = new Map<string, boolean>();

  /** Reads a task that is no block. */
  readTask(task: Node, keywords: Keywords, isCertain: boolean, isOff: boolean): void {
    const [key = "", args] = task.entries.entries().find(([key]) => !KEYWORD.test(key)) ?? [];
    const isLocalAction = key === "local_action";
    const action = shortNameOf(
      isLocalAction || key === "action"
        ? (args?.get("module") ?? args)?.written.split(" ")[0] ?? ""
        : key,
    );
    const is = (key: string, pattern: RegExp) => pattern.test(keywords.get(key)?.written ?? "");
    const use: Use = {
      kind: "task",
      action,
      delegate: isLocalAction || is("connection", /^local$/)
        ? "localhost"
        : keywords.get("delegate_to")?.written ?? null,
      runsOnce: is("run_once", /^(?:true|yes)$/i),
      throttle: Number(keywords.get("throttle")?.written) || 0,
      isUnprivileged: is("become", /^(?:false|no)$/i),
    };
    this.uses.push({ use, place: task.place, isCertain, isOff });
    for (const line of linesOf(task)) {
      this.#offLines.set(line, isOff && this.#offLines.get(line) !== false);
    }
    const assigned = action === "set_fact" && args
      ? [...args.entries.keys(), ...args.written.match(/\w+(?==)/g) ?? []]
      : [];
    for (const name of [...assigned, task.get("register")?.written ?? ""]) this.computed.add(name);
    if (!isCertain || args === undefined) return;
    for (const line of linesOf(args)) this.#certainLines.add(line);
    if (action === "template") this.#certainTemplates.push((args.get("src") ?? args).written);
  }

  /** Reads a file with tasks, variables or a template, after all tasks. */
  readText(file: string, text: string, isFalse: (condition: string) => boolean): void {
    const [isYaml, name] = [!file.includes("/templates/"), file.replace(/.*\//, "")];
    const isUsed = !isYaml &&
      this.#certainTemplates.some((source) => source.split(/[\s/='"]/).includes(name));
    const declares = /\/(?:defaults|vars)\//.test(file);
    const conditions: { isUncertain: boolean; isOff: boolean }[] = [];
    const code = text.replace(/\{#[^]*?#\}/g, (comment) => comment.replace(/[^\n]/g, " "));
    for (const [index, line] of code.split("\n").entries()) {
      if (isYaml && line.trimStart().startsWith("#")) continue;
      const placeAt = (offset: number) => ({ file, line: index + 1, column: offset + 1 });
      for (const { 0: word, index: offset } of line.matchAll(/\w+/g)) {
        if (!this.words.has(word)) this.words.set(word, placeAt(offset));
      }
      for (const each of fileNamesOf(line)) this.fileNames.add(each);
      if (declares) this.declared.add(/^\w+(?=:)/.exec(line)?.[0] ?? "");
      const isReached = isUsed || this.#certainLines.has(`${file}:${index + 1}`);
      const isCertain = isReached && !conditions.some(({ isUncertain }) => isUncertain) &&
        !/\b(?:if|or|and)\b/.test(line);
      const isOff = this.#offLines.get(`${file}:${index + 1}`) === true ||
        conditions.some((each) => each.isOff);
      for (const [use, offset] of usesInLine(line)) {
        this.uses.push({ use, place: placeAt(offset), isCertain, isOff });
      }
      for (const [, keyword, condition = ""] of line.matchAll(CONDITION)) {
        const inner = conditions.at(-1);
        if (keyword === "endif") conditions.pop();
        else if (keyword === "if") {
          const isUncertain = !/hostvars|inventory_hostname/.test(condition);
          conditions.push({ isUncertain, isOff: isFalse(condition) });
        } else if (inner) inner.isOff = isFalse(condition);
      }
    }
  }
}
