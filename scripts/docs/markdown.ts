// SPDX-License-Identifier: AGPL-3.0-or-later

/** Markdown building blocks for the generated reference pages. @module */

/** Joins the blocks of a page under its title, with a notice that the page is generated. */
export function page(title: string, source: string, blocks: readonly string[]): string {
  const notice = `<!-- Generated from ${source} by "deno task generate:docs". Do not edit. -->`;
  return `${["<!-- deno-fmt-ignore-file -->", notice, `# ${title}`, ...blocks].join("\n\n")}\n`;
}

/** Renders a table. Line breaks and `|` in a cell do not end the cell. */
export function table(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replace(/\s+/g, " ").replaceAll("|", "\\|")).join(" | ")} |`;
  return [header, header.map(() => "---"), ...rows].map(line).join("\n");
}

/** Renders a table without the columns that are empty in every row. */
export function sparseTable(
  header: readonly string[],
  rows: readonly (readonly string[])[],
): string {
  const isUsed = (_: string, column: number): boolean => rows.some((row) => row[column]);
  return table(header.filter(isUsed), rows.map((row) => row.filter(isUsed)));
}

/** Renders inline code. */
export function code(text: string): string {
  return `\`${text}\``;
}

/** Escapes the characters that Markdown would read as HTML or emphasis, outside of inline code. */
export function prose(text: string): string {
  return text.replace(/`[^`]*`|[<*]/g, (match) => match.length > 1 ? match : `\\${match}`);
}

/** Turns a help text into a sentence: a capital letter first and a full stop last. */
export function sentence(text: string): string {
  const capitalized = text.trim().replace(
    /^[a-z]+(?=[ ,])/,
    (word) =>
      /^(?:etcd|kubectl|omnictl|talosctl|bash|gRPC)$/.test(word)
        ? word
        : word.charAt(0).toUpperCase() + word.slice(1),
  );
  return prose(capitalized.replace(/(?<=[^.:])$/, "."));
}

/** The fragment under which GitHub publishes a heading. */
export function anchor(heading: string): string {
  return heading.trim().toLowerCase().replace(/[^\p{L}\p{N} _-]/gu, "").replaceAll(" ", "-");
}

/** The text of a source comment on one line, without comment markers. */
export function commentText(comment: string): string {
  return comment.replace(/\*\/\s*$/, "").replace(/^\s*(?:\/\*\*|\/\/|\*)/gm, "")
    .replace(/\{@link(?:code)? (\w+)\}/g, "`$1`").replace(/\s+/g, " ").trim();
}
