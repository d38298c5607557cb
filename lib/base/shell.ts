// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the commands that messages suggest, so that they are safe to paste into a shell. @module */

import { INVISIBLE, visible } from "./control_characters.ts";

/** Quotes a value as one argument for bash or zsh. A value that needs no quotes is unchanged. */
export function shellWord(text: string): string {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(text)) return text;
  if (visible(text) === text) return `'${text.replaceAll("'", "'\\''")}'`;
  const escapeByte = (byte: number) => `\\x${byte.toString(16).padStart(2, "0")}`;
  const escaped = text.replace(/[\\']/g, "\\$&").replace(
    INVISIBLE,
    (character) => Array.from(new TextEncoder().encode(character), escapeByte).join(""),
  );
  return `$'${escaped}'`;
}

/**
 * A command line in which every interpolated value is quoted as one argument.
 *
 * @example sh`batuta ctl machine release ${id}`
 */
export function sh(
  literals: TemplateStringsArray,
  ...values: readonly (string | number)[]
): string {
  return String.raw({ raw: literals }, ...values.map((value) => shellWord(String(value))));
}

/** A `batuta ctl` command line with these arguments. */
export function ctl(...words: readonly string[]): string {
  return ["batuta", "ctl", ...words].map(shellWord).join(" ");
}
