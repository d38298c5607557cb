// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks the repository's conventions: file sizes, license headers, unused modules and exports,
 * non-standard terms, machine-specific text, and broken links in the documentation.
 *
 * @module
 */

import { dirname, join, normalize } from "node:path";
import { type Edge, readEdges } from "./module_graph.ts";
import { findNonStandardTerms } from "./tidy_terms.ts";
import { licenseOf } from "./license.ts";
import {
  type Finding,
  isGenerated,
  isModule,
  isTest,
  listFiles,
  readFiles,
  reportFindings,
  ROOT,
} from "./tree.ts";

/** The maximum number of lines in a source file. A longer file usually has two purposes. */
const MAX_LINES = 400;

/** Sources that may be longer, each with the reason. */
const LONG_FILES: ReadonlyMap<string, string> = new Map<string, string>([]);

/** Modules that declare a complete set of API names, including unused ones. */
const VOCABULARIES: readonly string[] = ["resources/labels.ts"];

/** The linter and the bundler import these modules themselves. */
const LOADED_BY_TOOLS: readonly string[] = [
  "scripts/lint_plugin.ts",
  "cli/ctl/lazy_descriptors.ts",
];

/** Entry points of the executable, the client, the web UI and the Headlamp plug-in. */
const ENTRIES = /^(?:main\.ts|client\/client\.d\.ts|ui\/\w+\/main\.tsx)$/;

const MPL_NOTICE = "This Source Code Form is subject to the terms of the Mozilla Public";

/** Text that is specific to one machine or ties the project to one package registry. */
const STRAY_TEXT: readonly (readonly [RegExp, string])[] = [
  [/(?<![\w.:/$}])\/(?:home|root|Users|work)\/[\w.]/, "a path of one machine"],
  [
    /\b(?:registry\.npmjs\.org|proxy\.golang\.org|pypi\.org|jsr\.io|deb\.debian\.org)\b/,
    "the host of a package registry",
  ],
];

/** Modules that tests use and the program does not. */
function isTestSupport(file: string): boolean {
  return isTest(file) ||
    /(?:^|\/)(?:testing|conformance|fixture)(?:_\w+)?(?:\.ts|\/)/.test(file);
}

/** Finds sources that are too long, and exceptions that are no longer needed. */
export function findLongFiles(
  sources: ReadonlyMap<string, string>,
  exceptions: ReadonlyMap<string, string> = LONG_FILES,
): Finding[] {
  const findings: Finding[] = [];
  for (const [file, text] of sources) {
    if (!isModule(file) && !file.endsWith(".css") || isGenerated(file)) continue;
    const lines = text.split("\n").length - 1;
    if (lines > MAX_LINES && !exceptions.has(file)) {
      findings.push({ file, message: `has ${lines} lines; the limit is ${MAX_LINES}: split it` });
    }
    if (lines <= MAX_LINES && exceptions.has(file)) {
      findings.push({ file, message: "needs no exception from the size limit: remove it" });
    }
  }
  return findings;
}

/** Finds sources without the right license header. */
export function findMissingLicenses(sources: ReadonlyMap<string, string>): Finding[] {
  const findings: Finding[] = [];
  for (const [file, text] of sources) {
    if (!/\.(?:tsx?|js|css|go|proto|sh)$/.test(file) && !text.startsWith("#!")) continue;
    const head = text.split("\n", text.startsWith("#!") ? 2 : 1).join("\n");
    const license = `SPDX-License-Identifier: ${licenseOf(file)}`;
    if (!head.includes(license)) {
      findings.push({ file, line: 1, message: `must begin with "${license}"` });
    } else if (licenseOf(file) === "MPL-2.0" && !text.includes(MPL_NOTICE)) {
      findings.push({ file, line: 1, message: "lacks the notice of the MPL's Exhibit A" });
    }
  }
  return findings;
}

/** Finds test support modules that are not named `testing.ts` or `testing_NAME.ts`. */
export function findMisnamedTestSupport(files: readonly string[]): Finding[] {
  return files
    // Scripts are exempt: a script named test_* is a command that runs tests.
    .filter((file) => !file.startsWith("scripts/") && !isTest(file))
    .flatMap((file) => {
      const name = /^(.*\/)test_(\w+\.ts)$/.exec(file);
      if (name === null) return [];
      return [{ file, message: `is a test helper: rename it to "${name[1]}testing_${name[2]}"` }];
    });
}

/** Finds machine-specific paths and package registry hosts. */
export function findStrayText(sources: ReadonlyMap<string, string>): Finding[] {
  const findings: Finding[] = [];
  for (const [file, text] of sources) {
    // The lock files and this module with its test contain such text on purpose.
    if (
      file === "deno.lock" || file.endsWith("go.sum") || /^scripts\/tidy(_test)?\.ts$/.test(file)
    ) {
      continue;
    }
    text.split("\n").forEach((line, index) => {
      for (const [pattern, what] of STRAY_TEXT) {
        const found = line.match(pattern)?.[0];
        if (found === undefined) continue;
        findings.push({ file, line: index + 1, message: `"${found}" is ${what}` });
      }
    });
  }
  return findings;
}

/** Finds broken links and references to missing files in the documentation. */
export function findDeadLinks(
  sources: ReadonlyMap<string, string>,
  files: ReadonlySet<string>,
): Finding[] {
  const folders = new Set<string>();
  for (const file of files) {
    for (let folder = dirname(file); folder !== "."; folder = dirname(folder)) folders.add(folder);
  }
  const exists = (path: string): boolean => {
    const plain = normalize(path).replace(/\/$/, "");
    return plain === "." || files.has(plain) || folders.has(plain);
  };
  const findings: Finding[] = [];
  for (const [file, text] of sources) {
    if (!file.endsWith(".md")) continue;
    text.split("\n").forEach((line, index) => {
      const report = (target: string): void =>
        void findings.push({ file, line: index + 1, message: `"${target}" does not exist` });
      for (const [, target] of line.matchAll(/\]\(([^)\s]+)\)/g)) {
        if (target === undefined || /^[a-z]+:|^#/.test(target)) continue;
        if (!exists(join(dirname(file), target.replace(/#.*/, "")))) report(target);
      }
      // A path in inline code must exist if its first folder is one of the repository's.
      for (const [, name] of line.matchAll(/`([\w.-]+(?:\/[\w.-]+)+\.(?:tsx?|md|proto|json))`/g)) {
        if (name === undefined || !folders.has(name.slice(0, name.indexOf("/")))) continue;
        if (!exists(name)) report(name);
      }
    });
  }
  return findings;
}

/** Edges to modules that are loaded by URL, such as workers. */
function urlEdges(sources: ReadonlyMap<string, string>): [from: string, to: string][] {
  const edges: [string, string][] = [];
  for (const [file, text] of sources) {
    if (!isModule(file)) continue;
    for (const [, target] of text.matchAll(/new URL\(\s*"(\.[^"]+\.ts)",\s*import\.meta\.url/g)) {
      if (target !== undefined) edges.push([file, join(dirname(file), target)]);
    }
  }
  return edges;
}

/** Whether the tree has the program's entry points. Without them, usage cannot be determined. */
function hasEntryPoints(sources: ReadonlyMap<string, string>): boolean {
  return sources.has("main.ts") && sources.has("server/serve.ts");
}

/**
 * Finds unused exports: the name occurs once in its own module and in no module that imports it. A
 * use by tests alone does not count.
 */
export function findDeadExports(
  sources: ReadonlyMap<string, string>,
  edges: readonly Pick<Edge, "from" | "to">[],
): Finding[] {
  if (!hasEntryPoints(sources)) return [];
  const importers = new Map<string, string[]>();
  for (const { from, to } of edges) {
    if (!from.endsWith("_test.ts")) {
      importers.set(to, [...importers.get(to) ?? [], sources.get(from) ?? ""]);
    }
  }
  const findings: Finding[] = [];
  for (const [file, text] of sources) {
    if (!isModule(file) || isGenerated(file) || isTestSupport(file)) continue;
    // Users import the examples and the client.
    if (/^(?:docs\/examples|client)\//.test(file)) continue;
    if (LOADED_BY_TOOLS.includes(file) || VOCABULARIES.includes(file)) continue;
    const declarations =
      /^export (?:declare )?(?:async )?(?:function\*?|const|class|interface|type) (\w+)/gm;
    for (const [, name] of text.matchAll(declarations)) {
      const word = new RegExp(`\\b${name}\\b`);
      const code = text.replace(/\/\*\*[\s\S]*?\*\//g, "");
      if (code.split(word).length > 2) continue;
      if (importers.get(file)?.some((importer) => word.test(importer))) continue;
      findings.push({ file, message: `nothing uses "${name}": use it or delete it` });
    }
  }
  return findings;
}

/**
 * Finds modules that are unreachable from the program, the scripts and the tests in `tests/`.
 *
 * A module that only its own test imports counts as unused.
 */
export function findDeadModules(
  sources: ReadonlyMap<string, string>,
  edges: readonly Pick<Edge, "from" | "to">[],
): Finding[] {
  const modules = [...sources.keys()].filter((file) => isModule(file) && !isGenerated(file));
  if (!hasEntryPoints(sources)) return [];
  const next = new Map<string, string[]>();
  for (const [from, to] of [...edges.map(({ from, to }) => [from, to]), ...urlEdges(sources)]) {
    if (from !== undefined && to !== undefined) next.set(from, [...next.get(from) ?? [], to]);
  }
  const isEntry = (file: string): boolean =>
    ENTRIES.test(file) || isTestSupport(file) && !file.endsWith("_test.ts") ||
    file.startsWith("tests/") || file.startsWith("scripts/");
  const reached = new Set<string>();
  const pending = modules.filter(isEntry);
  for (let file = pending.pop(); file !== undefined; file = pending.pop()) {
    if (reached.has(file)) continue;
    reached.add(file);
    pending.push(...next.get(file) ?? []);
  }
  return modules
    .filter((file) => !reached.has(file) && !file.endsWith("_test.ts"))
    .map((file) => ({ file, message: "nothing uses this module: use it or delete it" }));
}

/** Runs every check of this module over a repository. */
export async function tidy(root: string): Promise<Finding[]> {
  const files = listFiles(root);
  const text = files.filter((file) =>
    /\.(?:tsx?|css|go|proto|sh|md|json|jsonc|ya?ml|mod|txt|out)$/.test(file) || file === ".ci/run"
  );
  const sources = readFiles(text, root);
  const edges = await readEdges(files.filter(isModule), root);
  return [
    ...findLongFiles(sources),
    ...findMissingLicenses(sources),
    ...findMisnamedTestSupport(files),
    ...findStrayText(sources),
    ...findNonStandardTerms(sources),
    ...findDeadLinks(sources, new Set(files)),
    ...findDeadModules(sources, edges),
    ...findDeadExports(sources, edges),
  ];
}

if (import.meta.main) Deno.exit(reportFindings("tidy", await tidy(ROOT)));
