// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the commands of a page in a lab, and checks the output that the page shows. @module */

import { ok } from "node:assert/strict";
import { join } from "node:path";
import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { findUnprinted } from "../support/manual_output.ts";
import {
  type Block,
  hasResources,
  isOutput,
  isRunnable,
  type Page,
  readPage,
} from "../support/manual_pages.ts";
import type { Ending, Shell } from "../support/manual_shell.ts";

/** Translates between the manual's example host names and the lab's machines. */
export interface HostNames {
  toLab(script: string): string;
  toManual(output: string): string;
}

/** A block that has run, with its output. */
interface Run {
  readonly block: Block;
  readonly printed: string;
}

/** How to run one example of a page. */
interface ExampleOptions {
  readonly names?: HostNames;
  readonly ending?: Ending;
  /** Repeats the commands, which must change nothing, until the server has reached the shown state. */
  readonly isRepeated?: boolean;
}

const CATCH_UP_MS = 60_000;

/** Resource examples that no command on their page applies. */
function needsDryRun(block: Block, { blocks }: Page): boolean {
  return hasResources(block) && block.mark !== "offline" &&
    !blocks.some((other) => isRunnable(other) && other.text.includes(`-f ${block.fileName}`));
}

/** Whether a page has a command or a resource for the lab. */
export function usesLab(page: Page): boolean {
  return page.blocks.some((block) => isRunnable(block) || needsDryRun(block, page));
}

/** Appends to the file in `BATUTA_TRANSCRIPT`, from which authors copy the output. */
async function record(text: string): Promise<void> {
  const file = Deno.env.get("BATUTA_TRANSCRIPT");
  if (file) await Deno.writeTextFile(file, text, { append: true });
}

async function runBlock(shell: Shell, block: Block, names?: HostNames): Promise<string> {
  const { location, text, mark } = block;
  const ending = mark === "fails" ? "failure" : "success";
  const output = await shell.run(location, names?.toLab(text) ?? text, ending);
  return names?.toManual(output) ?? output;
}

/**
 * A script is faster than a reader, so a dry run or a status that follows a change in its block may
 * come before the controllers. Repeats it until the output is complete, and returns all the output.
 */
async function completeOutput(
  shell: Shell,
  { block, printed }: Run,
  expected: string,
  names?: HostNames,
): Promise<string> {
  const lines = block.text.trim().split("\n");
  const last = lines.at(-1) ?? "";
  if (lines.length < 2 || !/^batuta (?:.* --dry-run|ctl \w+ status .*)$/.test(last)) return printed;
  let output = printed;
  const deadlineMs = Date.now() + CATCH_UP_MS;
  while (findUnprinted(expected, output) && Date.now() < deadlineMs) {
    output = printed + await runBlock(shell, { ...block, text: last }, names);
  }
  return output;
}

/** Follows the whole page, so that its last commands clean up, and then throws all its errors. */
export async function followPage(shell: Shell, page: Page, names?: HostNames): Promise<void> {
  const errors: string[] = [];
  const noteError = (error: unknown): string => {
    errors.push(formatError(error));
    return formatError(error);
  };
  let run: Run | undefined;
  for (const block of page.blocks) {
    const { location, language, text, fileName = "example.yaml" } = block;
    if (language === "yaml") await Deno.writeTextFile(join(shell.home, fileName), text);
    if (isRunnable(block)) {
      run = { block, printed: await runBlock(shell, block, names).catch(noteError) };
      await record(`=== ${location}\n${text}---\n${run.printed}\n`);
    } else if (isOutput(block)) {
      const printed = run ? await completeOutput(shell, run, text, names).catch(noteError) : "";
      const passage = findUnprinted(text, printed);
      if (passage) errors.push(`${location} shows "${passage}", but the output is:\n${printed}`);
    } else if (needsDryRun(block, page)) {
      await shell.run(location, `batuta ctl apply --dry-run -f ${fileName}`).catch(noteError);
    }
  }
  ok(errors.length === 0, errors.join("\n\n"));
}

/** Runs the first shell block of a page that contains `part`, and checks the block after it. */
export async function followExample(
  shell: Shell,
  file: string,
  part: string,
  { names, ending, isRepeated = false }: ExampleOptions = {},
): Promise<void> {
  const page = readPage(file);
  const index = page.blocks.findIndex(({ language, text }) =>
    language === "sh" && text.includes(part)
  );
  const [commands, output] = [page.blocks[index], page.blocks[index + 1]];
  ok(commands && output?.language === "text", `${file} shows no output for "${part}"`);
  const blocks = [
    { ...commands, mark: ending === "failure" ? "fails" : "lab" },
    { ...output, mark: "output" },
  ];
  const deadlineMs = Date.now() + CATCH_UP_MS;
  while (true) {
    try {
      return await followPage(shell, { ...page, blocks }, names);
    } catch (error) {
      if (!isRepeated || Date.now() > deadlineMs) throw error;
      await systemClock.sleep(1000);
    }
  }
}

/** Replaces each text of the manual with that of the test, and back. */
export function translate(texts: Readonly<Record<string, string>>): HostNames {
  const pairs = Object.entries(texts);
  return {
    toLab: (script) => pairs.reduce((text, [shown, own]) => text.replaceAll(shown, own), script),
    toManual: (output) => pairs.reduce((text, [shown, own]) => text.replaceAll(own, shown), output),
  };
}
