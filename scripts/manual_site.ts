// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the files of the manual: its pages with their navigation, images and search index. @module */

import { join } from "node:path";
import { VERSION } from "../lib/base/version.ts";
import { HELP_PATH, helpFile } from "../server/ui/files.ts";
import { escapeHtml, imageName, type ManualPage, renderManual } from "./manual_pages.ts";

type Chapters = ReadonlyMap<string, readonly ManualPage[]>;

/** Pages for developers and example files would hide more useful search results. */
const NOT_SEARCHED =
  /^(?:$|adr\/|internals\/|examples\/|generated\/controllers|reference\/benchmarks|.*\.json$)/;

/** The chapters are the headings of the index page, each with the pages that it links to. */
function chaptersOf(pages: readonly ManualPage[]): Chapters {
  const byPath = new Map(pages.map((page) => [page.path, page]));
  const links = byPath.get("")?.links ?? [];
  return new Map([...Map.groupBy(links, ({ heading }) => heading)].map(([heading, own]) => [
    heading,
    [...new Set(own.flatMap(({ path }) => byPath.get(path) ?? []))],
  ]));
}

function link(href: string, text: string, attributes = ""): string {
  return `<a href="${escapeHtml(href)}"${attributes}>${escapeHtml(text)}</a>`;
}

/** Lists all chapters, and the pages of the current chapter. */
function navigation(chapters: Chapters, current: ManualPage): string {
  return [...chapters].map(([heading, pages]) => {
    const listed = pages.includes(current) ? pages : [];
    return link(HELP_PATH + pages[0]?.path, heading, ' class="chapter"') +
      listed.map((page) =>
        link(HELP_PATH + page.path, page.title, page === current ? ' aria-current="page"' : "")
      ).join("");
  }).join("");
}

function documentOf(page: ManualPage, chapters: Chapters): string {
  const contents = page.sections.filter(({ depth }) => depth === 2)
    .map(({ id, heading }) => link(`#${id}`, heading));
  const outline = `<nav class="outline" aria-label="On this page"><strong>On this page</strong>${
    contents.join("")
  }</nav>`;
  return `<!DOCTYPE html>
<html lang="en"><head><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>${escapeHtml(page.title)} · Batuta manual</title>
<link rel="icon" href="/ui/files/help.svg"><link rel="stylesheet" href="/ui/files/help.css">
<script type="module" src="/ui/files/help.js"></script></head>
<body class="batuta manual"><header>
<a class="home" href="${HELP_PATH}"><img src="/ui/files/help.svg" alt="">Manual</a>
<span class="count">${VERSION}</span><div id="search" role="search"></div>
<a class="button" href="/ui/">Open the web interface</a></header>
<div class="sheets"><nav class="chapters" aria-label="Chapters">${navigation(chapters, page)}</nav>
<main>${page.html}</main>${contents.length > 1 ? outline : ""}</div></body></html>
`;
}

/** Returns the manual's files by name, except its script, style sheet and icon. */
export function manualFiles(folder: string): Map<string, string | Uint8Array> {
  const { pages, images } = renderManual(folder);
  const chapters = chaptersOf(pages);
  const index = pages.filter(({ path }) => !NOT_SEARCHED.test(path)).map((page) => ({
    path: page.path,
    title: page.title,
    sections: page.sections.map(({ id, heading, text }) => ({ id, heading, text })),
  }));
  return new Map<string, string | Uint8Array>([
    ...pages.map((page) => [helpFile(page.path), documentOf(page, chapters)] as const),
    ...[...images].map((path) => [imageName(path), Deno.readFileSync(join(folder, path))] as const),
    ["help.json", JSON.stringify(index)],
  ]);
}
