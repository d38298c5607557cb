// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the web interface, the manual and the plug-in for Headlamp with `deno bundle`.
 *
 * Usage: `build_ui.ts [--out FOLDER] [--watch]` fills a folder for `serve --ui-dir`, by default
 * `dist/ui`; `--print` is for `server/ui/builder.ts`.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { gzipSync } from "node:zlib";
import { packTar } from "modern-tar";
import { formatError } from "../lib/base/errors.ts";
import { VERSION } from "../lib/base/version.ts";
import { KEEPER_PAGE, PLUGIN_ARCHIVE, START_PAGE, type UiFiles } from "../server/ui/files.ts";
import { manualFiles } from "./manual_site.ts";
import { ROOT } from "./tree.ts";

/** The built files by name, uncompressed. */
export type Built = Map<string, string | Uint8Array>;

/** The first build on a host fetches the bundler and the libraries. */
const BUNDLE_TIMEOUT_MS = 600_000;

/** The bundler keeps such an import, and the page then fails when it loads that script. */
const BUILTIN_IMPORT = /\b(?:from|import)"(node:[\w/]+)"/;

const cancellation = new AbortController();

/** Bundles a module for browsers and returns the text of each output file. */
export async function bundleForBrowser(
  entry: string,
  flags: readonly string[],
  cwd = ROOT,
): Promise<Map<string, string>> {
  const folder = await Deno.makeTempDir({ prefix: "batuta-ui-" });
  try {
    const { success, stderr } = await new Deno.Command(Deno.execPath(), {
      args: [
        "bundle",
        "--quiet",
        "--platform=browser",
        "--minify",
        `--outdir=${folder}`,
        ...flags,
        `--config=${join(ROOT, "deno.json")}`,
        entry,
      ],
      cwd,
      env: { NO_COLOR: "1", DENO_NO_UPDATE_CHECK: "1" },
      stdin: "null",
      signal: AbortSignal.any([AbortSignal.timeout(BUNDLE_TIMEOUT_MS), cancellation.signal]),
    }).output();
    if (!success) throw new Error(`Cannot bundle "${entry}": ${new TextDecoder().decode(stderr)}`);
    // Entry points in different folders keep their folders.
    const names = readdirSync(folder, { recursive: true, encoding: "utf8" })
      .filter((name) => Deno.statSync(join(folder, name)).isFile).sort();
    const files = new Map(names.map((name) => [name, Deno.readTextFileSync(join(folder, name))]));
    for (const [name, text] of files) {
      const builtin = BUILTIN_IMPORT.exec(text)?.[1];
      if (builtin === undefined) continue;
      throw new Error(
        `Cannot bundle "${entry}": ${name} imports "${builtin}", which browsers lack. ` +
          `Find the importer with "deno info ${entry}"`,
      );
    }
    return files;
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Returns a script and all scripts that it imports statically. */
export function neededBy(files: Built, script: string): Set<string> {
  const needed = new Set([script]);
  for (const name of needed) {
    for (
      const [, next = ""] of String(files.get(name)).matchAll(/(?:from|import)"\.\/([\w-]+\.js)"/g)
    ) {
      needed.add(next);
    }
  }
  return needed;
}

/**
 * Merges the scripts of the first page load into one file. The bundler splits them into one chunk
 * per set of screens that share code, which compresses badly. It emits a single chunk once every
 * lazy script imports all of them.
 */
async function joinFirstLoad(split: Map<string, string>): Promise<Map<string, string>> {
  const first = neededBy(split, "main.js");
  const imports = 'import"./first.js";';
  const folder = await Deno.makeTempDir({ prefix: "batuta-ui-" });
  try {
    for (const [name, text] of [...split, ["main.js", imports] as const]) {
      if (name.endsWith(".js")) {
        await writeFile(join(folder, name), first.has(name) ? text : imports + text);
      }
    }
    await writeFile(join(folder, "first.js"), split.get("main.js") ?? "");
    // Paths affect the content hashes, so they must not include the temporary folder's name.
    const joined = await bundleForBrowser("main.js", ["--code-splitting"], folder);
    return joined.set("main.css", split.get("main.css") ?? "");
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Builds Batuta's page. */
export function buildPage(): Promise<Built> {
  return bundleForBrowser("ui/app/main.tsx", ["--code-splitting"]).then(joinFirstLoad)
    .then((bundled) => linkPage(bundled, "ui/app/start.html", START_PAGE));
}

/** Builds the Keeper's page, which is small enough for a single script. */
export async function buildKeeperPage(): Promise<Built> {
  const bundled = await bundleForBrowser("ui/keeper/main.tsx", []);
  return linkPage(bundled, "ui/keeper/start.html", KEEPER_PAGE);
}

/** Adds the start page. Every other file gets a hash of its content in its name. */
function linkPage(bundled: Map<string, string>, template: string, startPage: string): Built {
  // `main.css` has the styles of all other scripts too.
  const files: Built = new Map([...bundled].filter(([name]) => /-\w{8}\.js$/.test(name)));
  const add = (name: string, text = bundled.get(name) ?? ""): string => {
    const hash = createHash("sha256").update(text).digest("hex").slice(0, 8).toUpperCase();
    const hashed = name.replace(".", `-${hash}.`);
    files.set(hashed, text);
    return hashed;
  };
  const read = (name: string) => Deno.readTextFileSync(join(ROOT, name));
  const [main, ...chunks] = neededBy(files, add("main.js"));
  const links = [
    `<link rel="icon" href="/ui/files/${add("icon.svg", read("ui/app/icon.svg"))}">`,
    `<link rel="stylesheet" href="/ui/files/${add("main.css")}">`,
    `<script type="module" src="/ui/files/${main}"></script>`,
    ...chunks.map((name) => `<link rel="modulepreload" href="/ui/files/${name}">`),
  ];
  return files.set(startPage, read(template).replace("</head>", `${links.join("\n")}</head>`));
}

/** Builds the manual. The names of all its files start with `help.`. */
export async function buildManual(): Promise<Built> {
  const bundled = await bundleForBrowser("ui/manual/main.tsx", []);
  return manualFiles(join(ROOT, "docs"))
    .set("help.js", bundled.get("main.js") ?? "")
    .set("help.css", bundled.get("main.css") ?? "")
    .set("help.svg", Deno.readTextFileSync(join(ROOT, "ui/app/icon.svg")));
}

/** Builds the Headlamp plug-in: one script that uses Headlamp's React, and its manifest. */
async function buildPlugin(): Promise<Uint8Array> {
  const external = ["--external=react", "--external=preact/jsx-runtime"];
  const bundled = await bundleForBrowser("ui/headlamp/main.tsx", [...external, "--format=cjs"]);
  const script = [
    "// SPDX-License-Identifier: AGPL-3.0-or-later",
    `{const sheet=new CSSStyleSheet;sheet.replaceSync(${JSON.stringify(bundled.get("main.css"))});`,
    "document.adoptedStyleSheets.push(sheet)}",
    `((require)=>{"use strict";${bundled.get("main.js")}`,
    '})((name)=>name==="react"?pluginLib.React:pluginLib.ReactJSX);',
  ].join("\n");
  const manifest = JSON.stringify({
    name: "batuta",
    version: VERSION,
    description: "The machines of a Batuta server",
    license: "AGPL-3.0-or-later",
    // Headlamp loads a plug-in only if it declares the SDK version it was written for.
    devDependencies: { "@kinvolk/headlamp-plugin": "^0.14.0" },
  });
  const entries = Object.entries({ "main.js": script, "package.json": manifest }).map(
    ([name, text]) => {
      const body = new TextEncoder().encode(text);
      // A fixed modification time keeps the archive reproducible.
      return { header: { name: `batuta/${name}`, size: body.length, mtime: new Date(1e12) }, body };
    },
  );
  return gzipSync(await packTar(entries), { level: 9 });
}

/** Builds the web UIs of Batuta and the Keeper, the manual and the Headlamp plug-in. */
export async function buildUi(): Promise<Built> {
  const files = (await buildPage()).set(PLUGIN_ARCHIVE, await buildPlugin());
  return new Map([...files, ...await buildKeeperPage(), ...await buildManual()]);
}

/** Encodes the files as the server stores them: gzip, then base64. */
export function compress(files: Built): UiFiles {
  return Object.fromEntries([...files].map(([name, content]) => [
    name,
    (content instanceof Uint8Array && name.endsWith(".gz")
      ? content
      : gzipSync(content, { level: 9 })).toBase64(),
  ]));
}

async function writeTo(folder: string): Promise<void> {
  const files = await buildUi();
  await mkdir(folder, { recursive: true });
  for (const [name, content] of files) await writeFile(join(folder, name), content);
  console.log(`${folder}: ${files.size} files`);
}

/** Prints the files as JSON. Gives up when standard input closes, which means the server has exited. */
async function printForServer(): Promise<never> {
  void Deno.stdin.read(new Uint8Array(1)).then(() => cancellation.abort());
  console.log(JSON.stringify(compress(await buildUi())));
  Deno.exit();
}

async function main(): Promise<void> {
  const { values: { out = join(ROOT, "dist/ui"), print, watch } } = parseArgs({
    args: Deno.args,
    options: { out: { type: "string" }, print: { type: "boolean" }, watch: { type: "boolean" } },
  });
  if (print) return await printForServer();
  await writeTo(out);
  if (!watch) return;
  let timer: ReturnType<typeof setTimeout> | undefined;
  let last = Promise.resolve();
  for await (const { kind } of Deno.watchFs(join(ROOT, "ui"))) {
    if (kind === "access") continue;
    clearTimeout(timer);
    timer = setTimeout(() => {
      last = last.then(() => writeTo(out)).catch((error) => console.error(formatError(error)));
    }, 100);
  }
}

if (import.meta.main) {
  try {
    await main();
  } catch (error) {
    console.error(formatError(error));
    Deno.exit(1);
  }
}
