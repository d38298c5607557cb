// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { deepStrictEqual, ok } from "node:assert/strict";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { anchor } from "../../scripts/docs/markdown.ts";
import { listFiles, ROOT } from "../../scripts/tree.ts";
import { type Page, readPages } from "../support/manual_pages.ts";

const PAGES = new Map(readPages().map((page) => [page.file, page]));

function headings({ prose }: Page): string[] {
  return Array.from(prose.matchAll(/^#+ (.*)$/gm), ([, heading = ""]) => heading);
}

function links({ file, prose }: Page): { target: string; fragment: string | undefined }[] {
  return Array.from(
    prose.matchAll(/\]\((?![a-z]+:)([^)#\s]*)(?:#([^)]*))?(?: "[^"]*")?\)/g),
    (match) => ({
      target: match[1] ? join(dirname(file), match[1]) : file,
      fragment: match[2],
    }),
  );
}

Deno.test("every link in the manual leads to a file and a heading", () => {
  const broken = [...PAGES.values()].flatMap((page) =>
    links(page).filter(({ target, fragment }) => {
      if (fragment === undefined) return !existsSync(join(ROOT, target));
      const linked = PAGES.get(target);
      return linked === undefined || !headings(linked).map(anchor).includes(fragment);
    }).map(({ target, fragment = "" }) => `${page.file}: ${target}#${fragment}`)
  );
  deepStrictEqual(broken, []);
});

/** A page in a checkout, in a package or on a server, and its heading. */
const PAGE_PATH =
  /(?:\bdocs|\/doc\/batuta|\/ui\/help)\/([\w/-]+?)(?:\.md|(?=["'`#]))(?:#([\w-]+))?/g;

Deno.test("every page that a message or a packaged file names has that heading", () => {
  const named = listFiles()
    .filter((file) => /\.(?:tsx?|js|ya?ml|service)$/.test(file))
    .filter((file) => !/^tests\/|^scripts\/(?!deb\/)|_test\.ts$|^docs\/examples\//.test(file))
    .flatMap((file) => [...Deno.readTextFileSync(join(ROOT, file)).matchAll(PAGE_PATH)]);
  ok(named.length > 30, `only ${named.length} links were found`);
  const broken = named.filter(([, path, fragment]) => {
    const page = PAGES.get(`docs/${path}.md`);
    return !page || (fragment !== undefined && !headings(page).map(anchor).includes(fragment));
  });
  deepStrictEqual(broken.map(([link]) => link), []);
});

Deno.test("every page of the manual is reachable from its index", () => {
  const reached = new Set(["docs/README.md"]);
  for (const file of reached) {
    const page = PAGES.get(file);
    for (const { target } of page === undefined ? [] : links(page)) reached.add(target);
  }
  const unreachable = [...PAGES.keys()].filter((file) => !reached.has(file));
  deepStrictEqual(unreachable.filter((file) => file.startsWith("docs/")), []);
});

Deno.test("every page is within two links of the README", () => {
  const next = (file: string): string[] => {
    const page = PAGES.get(file);
    return page === undefined ? [] : links(page).map(({ target }) => target);
  };
  const near = new Set(next("README.md").flatMap((file) => [file, ...next(file)]));
  const pages = [...PAGES.keys()].filter((file) => file.startsWith("docs/"));
  deepStrictEqual(pages.filter((file) => !near.has(file)), []);
});

Deno.test("common search terms appear in a heading of the right page, and in the index", () => {
  const expected = {
    "CA": "clusters/encryption.md",
    "rollback": "clusters/upgrade.md",
    "air-gapped": "install/air-gapped.md",
    "high availability": "install/high-availability.md",
    "SSO": "access/users-and-sso.md",
    "PodDisruptionBudget": "clusters/safety.md",
    "troubleshooting": "operate/troubleshooting.md",
  };
  for (const [term, file] of Object.entries(expected)) {
    const pattern = new RegExp(`\\b${term}s?\\b`, "i");
    const page = PAGES.get(`docs/${file}`);
    ok(page && headings(page).some((heading) => pattern.test(heading)), `${term} in ${file}`);
    const entries = PAGES.get("docs/README.md")?.prose.split("\n") ?? [];
    ok(entries.some((line) => line.includes(file) && pattern.test(line)), `${term} in the index`);
  }
});

Deno.test("a link to the table of limits shows a value, or is named after the table", () => {
  const vague = [...PAGES.values()].flatMap(({ file, prose }) =>
    Array.from(prose.matchAll(/\[([^[\]]*)\]\([./\w]*limits\.md(?:#[\w-]+)?\)/g))
      .filter(([, text = ""]) => !/\blimits\b/i.test(text)).map(([link]) => `${file}: ${link}`)
  );
  deepStrictEqual(vague, []);
});

Deno.test("the README has at most 100 lines", () => {
  const lines = Deno.readTextFileSync(join(ROOT, "README.md")).trimEnd().split("\n").length;
  ok(lines <= 100, `it has ${lines}`);
});
