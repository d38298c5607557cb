// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { HELP_PATH, helpFile } from "../server/ui/files.ts";
import { renderManual } from "./manual_pages.ts";
import { manualFiles } from "./manual_site.ts";
import { ROOT } from "./tree.ts";

const FILES = manualFiles(join(ROOT, "docs"));

/** Whether a help target, such as `clusters/create#anchor`, names a page and one of its headings. */
function resolves(target: string): boolean {
  const [path = "", id] = target.split("#");
  const page = FILES.get(helpFile(path));
  return typeof page === "string" && (id === undefined || page.includes(` id="${id}"`));
}

Deno.test("every help link of the web interface leads to a page and a heading", () => {
  const sources = readdirSync(join(ROOT, "ui"), { recursive: true, encoding: "utf8" })
    .filter((name) => /(?<!_test)\.tsx?$/.test(name));
  const links = sources.flatMap((name) =>
    Array.from(
      Deno.readTextFileSync(join(ROOT, "ui", name))
        .matchAll(/(?:<Help(?:Link|Button)\s+to=|\bhelp=|\bhelp: )"([^"]*)"/g),
      ([, target = ""]) => ({ name, target }),
    )
  );
  ok(links.length > 5);
  deepStrictEqual(links.filter(({ target }) => !resolves(target)), []);
});

Deno.test("daily tasks have a heading, by which the search of the web interface finds them", () => {
  const headings = renderManual(join(ROOT, "docs")).pages
    .filter(({ path }) => !path.startsWith("reference/"))
    .flatMap(({ sections }) => sections.map(({ heading }) => heading.toLowerCase()));
  const tasks = [
    ...["static ip", "vip", "host name", "node label", "taint", "cilium", "not ready"],
    ...["machine's configuration", "replace a dead machine", "move a worker"],
  ];
  deepStrictEqual(tasks.filter((task) => !headings.some((each) => each.includes(task))), []);
});

Deno.test("every link and image in the served manual has a target", () => {
  const broken = [...FILES].filter(([name]) => name.endsWith(".html")).flatMap(([name, page]) =>
    Array.from(String(page).matchAll(/<(?:a [^>]*?href|img src)="([^"]*)"/g), ([, url = ""]) => url)
      .filter((url) => {
        if (url.startsWith(HELP_PATH)) return !resolves(url.slice(HELP_PATH.length));
        if (url.startsWith("#")) return !String(page).includes(` id="${url.slice(1)}"`);
        return !FILES.has(url.replace("/ui/files/", "")) &&
          !/^https?:|^\/ui\/(?:files\/help\.svg)?$/.test(url);
      }).map((url) => `${name}: ${url}`)
  );
  deepStrictEqual(broken, []);
});

Deno.test("a page shows HTML as text, numbers equal headings, and presents linked examples", () => {
  using cleanup = new DisposableStack();
  const folder = cleanup.adopt(
    Deno.makeTempDirSync(),
    (path) => Deno.removeSync(path, { recursive: true }),
  );
  const sources = {
    "README.md": "# Index\n\n## Part\n\n[A](a.md)",
    "a.md": "# A\n\n<script>x</script>\n\n## Same\n\n## Same\n\n[file](b.yaml), [code](../c.ts)",
    "b.yaml": "a: <b>",
  };
  for (const [name, text] of Object.entries(sources)) {
    Deno.writeTextFileSync(join(folder, name), text);
  }
  const files = manualFiles(folder);
  const page = String(files.get(helpFile("a")));
  doesNotMatch(page, /<script>/);
  match(page, /id="same".*id="same-1".*<a href="\/ui\/help\/b.yaml">file<\/a>, code/s);
  match(page, /class="chapter">Part<\/a><a href="\/ui\/help\/a" aria-current="page">A</);
  match(String(files.get(helpFile("b.yaml"))), /a: &#60;b&#62;/);
  strictEqual(JSON.parse(String(files.get("help.json")))[0].title, "A");
});
