// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sets the version of the next release in every file that names it, closes the changelog's section,
 * regenerates the reference and records the public interface.
 *
 * Usage: `set_version.ts VERSION`
 *
 * @module
 */

import { join } from "node:path";
import { VERSION } from "../lib/base/version.ts";
import { FORMAT } from "../lib/cosi/store/format.ts";
import { isLowerVersion } from "../lib/lang/version.ts";
import { closeUnreleased } from "./release/changelog.ts";
import { runScript, runTool } from "./release/tool.ts";
import { ROOT } from "./tree.ts";

/** The text before the version in each file. Other mentions of a version are about that release. */
const PLACES: Readonly<Record<string, readonly string[]>> = {
  "lib/base/version.ts": ['VERSION = "'],
  "deno.json": ['"version": "'],
  "package.json": ['"version": "'],
  "deploy/helm/batuta/Chart.yaml": ["version: ", "appVersion: "],
  "deploy/compose/compose.yaml": ["batuta:"],
  "docs/install/packages.md": ["VERSION="],
  "README.md": ["[version "],
};

/** Its table has the state format of each release. */
const UPGRADE_PAGE = "docs/install/upgrade-batuta.md";

/** Returns the new text of each file. Throws if a file does not have the current version. */
export function planVersion(
  read: (file: string) => string,
  typed: string,
  date: string,
): Map<string, string> {
  const version = typed.replace(/^v/, "");
  // The Debian and RPM packages would each need another spelling of a pre-release.
  if (
    !/^(?:(?:0|[1-9]\d*)\.){2}(?:0|[1-9]\d*)$/.test(version) || !isLowerVersion(VERSION, version)
  ) {
    throw new Error(`The version must be MAJOR.MINOR.PATCH, above ${VERSION}: got "${typed}"`);
  }
  const texts = new Map([["CHANGELOG.md", closeUnreleased(read("CHANGELOG.md"), version, date)]]);
  const replace = (file: string, before: string, after: string): void => {
    const text = texts.get(file) ?? read(file);
    if (!text.includes(before)) {
      throw new Error(
        `${file} lacks ${JSON.stringify(before)}: correct it, or scripts/set_version.ts`,
      );
    }
    texts.set(file, text.replace(before, after));
  };
  for (const [file, prefixes] of Object.entries(PLACES)) {
    for (const prefix of prefixes) replace(file, prefix + VERSION, prefix + version);
  }
  const row = `\n| ${VERSION} `;
  replace(UPGRADE_PAGE, row, `\n| ${version} | ${FORMAT} | \`v${version}\` |${row}`);
  return texts;
}

async function main(): Promise<void> {
  const read = (file: string): string => Deno.readTextFileSync(join(ROOT, file));
  const deno = (...args: string[]) => runTool(Deno.execPath(), args, { cwd: ROOT });
  const texts = planVersion(read, Deno.args.join(" "), new Date().toISOString().slice(0, 10));
  await deno("run", "-A", "scripts/check_released.ts", "--update");
  for (const [file, text] of texts) Deno.writeTextFileSync(join(ROOT, file), text);
  await deno("fmt", ...texts.keys());
  await deno("task", "generate:docs");
  console.log('The version is set. Commit the changes, and run "deno task release:rehearse"');
}

if (import.meta.main) await runScript(main);
