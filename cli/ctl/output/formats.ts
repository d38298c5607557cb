// SPDX-License-Identifier: AGPL-3.0-or-later

/** The option `--output` of the commands that read. @module */

import { InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { formatError } from "../../../lib/base/errors.ts";
import { parsePathTemplate } from "../../../lib/lang/jsonpath.ts";
import { usageError } from "../../usage.ts";

/** A format for people. Each command has its own. */
export type TextFormat = "table" | "wide" | "name" | "text" | "markdown";

/** A format for programs. Every command that reads has all of them. */
export type DataFormat = "json" | "yaml" | `jsonpath=${string}`;

/** A format of `--output`. */
export type Format = TextFormat | DataFormat;

/** The option `--output`. */
export interface OutputOptions {
  readonly output: Format;
}

/** Whether a format is for programs. */
export function isData(format: Format | undefined): format is DataFormat {
  return format === "json" || format === "yaml" || templateOf(format ?? "") !== undefined;
}

/** The template of the format `jsonpath`; `undefined` for other formats. */
export function templateOf(format: string): string | undefined {
  return /^jsonpath=(.*)$/s.exec(format)?.[1];
}

/** Refuses a format for programs in a command that shows a plan and asks. */
export function requireText(format: Format, change: string): void {
  if (isData(format)) throw usageError(`--output only shows the settings: leave out ${change}`);
}

/** Checks a template at once, so that a mistake in it stops a command before it changes anything. */
function checkTemplate(template: string): void {
  if (!template.includes("{")) {
    throw new InvalidArgumentError("JSONPath needs a path in braces, as in jsonpath='{.name}'.");
  }
  try {
    parsePathTemplate(template);
  } catch (error) {
    throw new InvalidArgumentError(`${formatError(error)}.`);
  }
}

/** The option `--output` with the given text formats and the data formats, and without a default. */
export function formatOption(description: string, formats: readonly TextFormat[]) {
  const words: readonly string[] = [...formats, "json", "yaml"];
  const choices = [...words, "jsonpath=TEMPLATE"];
  const option = new Option("-o, --output <format>", description).argParser((text): Format => {
    const template = templateOf(text);
    if (template !== undefined) checkTemplate(template);
    else if (!words.includes(text)) {
      throw new InvalidArgumentError(`Allowed choices are ${choices.join(", ")}.`);
    }
    return text as Format;
  });
  option.argChoices = choices;
  return option;
}

/** The option `--output`. The first format is the default. Without any, it has those of a list. */
export function outputOption(...own: readonly TextFormat[]) {
  const formats = own.length > 0 ? own : ["table", "wide", "name"] as const;
  return formatOption("output format", formats).default(formats[0] as Format);
}
