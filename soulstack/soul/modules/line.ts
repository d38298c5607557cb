// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `core.line` and `core.block`, which add, replace and remove single lines or marked
 * blocks of lines, and leave the rest of the file unchanged.
 *
 * @module
 */

import { formatError } from "../../../lib/base/errors.ts";
import { failure, missing } from "../host/failure.ts";
import { fileSteps, resolveAttributes, type WriteOptions } from "../host/file_steps.ts";
import type { Host } from "../host/host.ts";
import { editLines, type Line } from "../host/lines.ts";
import type { Module, Params } from "../host/plan.ts";

type Matcher = (line: Line) => boolean;
type Insertion = Params<"core.line.present" | "core.block.present">;

/** The signs by which an anchor is a pattern. Others, as in `[section]`, are common in plain lines. */
const PATTERN_SIGNS = /^\^|\$$|\.[*+]|\\[^\s]/;

async function compile(name: string, regexp: string): Promise<Matcher> {
  const { RE2JS } = await import("re2js");
  try {
    const pattern = RE2JS.compile(regexp);
    return ({ text }) => pattern.matcher(text).find();
  } catch (error) {
    throw failure(
      "regexp_invalid",
      `Parameter "${name}" must be an RE2 pattern: ${formatError(error)}`,
    );
  }
}

async function matcherOf(
  { line, regexp }: Pick<Params<"core.line.absent">, "line" | "regexp">,
): Promise<Matcher> {
  return regexp === undefined ? ({ text }) => text === line : await compile("regexp", regexp);
}

function readText(host: Host, path: string, mayBeMissing = true): Uint8Array | undefined {
  const bytes = host.files.read(path);
  if (bytes === undefined && !mayBeMissing) {
    throw missing("file_missing", `Cannot find the file "${path}": set create to make it`);
  }
  if (bytes?.includes(0)) {
    throw failure("not_text", `Cannot edit lines of "${path}": it is binary or UTF-16`);
  }
  return bytes;
}

/** Returns a function that finds the position for new lines. An equal line wins over a pattern. */
async function placerOf(
  { path, insertafter, insertbefore }: Insertion,
  host: Host,
): Promise<(lines: readonly Line[]) => number> {
  const anchor = insertafter ?? insertbefore;
  if (insertbefore === "BOF") return () => 0;
  if (anchor === undefined || insertafter === "EOF") return (lines) => lines.length;
  const name = insertafter === undefined ? "insertbefore" : "insertafter";
  const pattern = PATTERN_SIGNS.test(anchor)
    ? await compile(name, anchor).catch((error: Error) => error)
    : undefined;
  return (lines) => {
    let index = lines.findIndex(({ text }) => text === anchor);
    if (index < 0 && pattern instanceof Error) throw pattern;
    if (index < 0 && typeof pattern === "function") index = lines.findIndex(pattern);
    if (index >= 0) return insertafter === undefined ? index : index + 1;
    const partial = lines.findIndex(({ text }) => anchor && text.trimStart().startsWith(anchor));
    if (partial >= 0) {
      throw failure(
        "anchor_partial",
        `Parameter "${name}" is only a part of line ${
          partial + 1
        } of "${path}": give the whole line, or a pattern that begins with "^"`,
      );
    }
    host.warnings.add(`The line "${anchor}" was not found: the new line is appended to the file`);
    return lines.length;
  };
}

function markersOf(marker: string): [begin: string, end: string] {
  return [marker.replace("{mark}", "BEGIN"), marker.replace("{mark}", "END")];
}

/** Finds a block with its markers. Fails if they are damaged, since its extent is then unknown. */
function findBlock(
  lines: readonly Line[],
  { path, marker }: Params<"core.block.absent">,
): { start: number; length: number } | undefined {
  const [begin, end] = markersOf(marker);
  const [starts = [], ends = []] = [begin, end].map((mark) =>
    lines.flatMap(({ text }, index) => text.trim() === mark.trim() ? [index] : [])
  );
  if (starts.length + ends.length === 0) return undefined;
  const [[start = Infinity], [last = -1]] = [starts, ends];
  if (starts.length + ends.length === 2 && start < last) return { start, length: last - start + 1 };
  throw failure(
    "markers_damaged",
    `Cannot find the block in "${path}": the file must have one line "${begin}" and, after it, one line "${end}"; correct the file`,
  );
}

function removalOf({ validate }: Pick<Insertion, "validate">, text?: string): WriteOptions {
  return { validate, addsNothing: true, origin: { kind: "edit", text } };
}

export const lineModule: Module<"line" | "block"> = {
  async "core.block.present"(params, host) {
    const { path, block } = params;
    const [begin, end] = markersOf(params.marker);
    const inner = block === "" ? [] : block.replace(/\r?\n$/, "").split(/\r?\n/);
    if (inner.some((text) => [begin.trim(), end.trim()].includes(text.trim()))) {
      throw failure("invalid_params", 'Parameter "block" must not contain its own marker lines');
    }
    const placeOfNew = await placerOf(params, host);
    const content = editLines(readText(host, path, params.create), (lines) => {
      const { start, length } = findBlock(lines, params) ??
        { start: placeOfNew(lines), length: 0 };
      const wanted = [begin, ...inner, end].map((text, index) => {
        const old = index < length ? lines[start + index] : undefined;
        return old?.text === text ? old : { text };
      });
      return [...lines.slice(0, start), ...wanted, ...lines.slice(start + length)];
    });
    return {
      steps: await fileSteps(host, path, content, await resolveAttributes(host, params), {
        validate: params.validate,
        origin: { kind: "edit", text: [begin, ...inner, end].join("\n") },
      }),
      result: { path },
    };
  },

  async "core.block.absent"(params, host) {
    const { path } = params;
    let removed = false;
    const content = editLines(readText(host, path), (lines) => {
      const found = findBlock(lines, params);
      removed = found !== undefined;
      return found ? lines.toSpliced(found.start, found.length) : lines;
    });
    return {
      steps: removed ? await fileSteps(host, path, content, {}, removalOf(params)) : [],
      result: { path, removed },
    };
  },

  async "core.line.present"(params, host) {
    const { path, line: text } = params;
    const matches = await matcherOf(params);
    const placeOfNew = await placerOf(params, host);
    const bytes = readText(host, path, params.create);
    const result = { path, matched: 0, replaced: 0, warning: "" };
    const content = editLines(bytes, (lines) => {
      result.matched = lines.filter(matches).length;
      // Also stop at the desired line itself; otherwise each run would replace one more match.
      const first = lines.findIndex((line) => line.text === text || matches(line));
      if (first < 0) return lines.toSpliced(placeOfNew(lines), 0, { text });
      if (lines.slice(first + 1).some((line) => line.text !== text && matches(line))) {
        result.warning = `More lines of "${path}" match after line ${
          first + 1
        }; they stay as they are`;
        host.warnings.add(result.warning);
      }
      if (lines[first]?.text === text) return lines;
      result.replaced = 1;
      return lines.with(first, { text });
    });
    return {
      steps: await fileSteps(host, path, content, await resolveAttributes(host, params), {
        validate: params.validate,
        origin: { kind: "edit", text },
      }),
      result,
    };
  },

  async "core.line.absent"(params, host) {
    const { path } = params;
    const matches = await matcherOf(params);
    let removed = 0;
    const content = editLines(readText(host, path), (lines) => {
      const kept = lines.filter((line) => !matches(line));
      removed = lines.length - kept.length;
      return kept;
    });
    return {
      steps: removed > 0
        ? await fileSteps(host, path, content, {}, removalOf(params, params.line))
        : [],
      result: { path, removed },
    };
  },
};
