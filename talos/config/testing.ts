// SPDX-License-Identifier: AGPL-3.0-or-later

/** Test helpers that load golden data stored outside the repository. @module */

/** The folder of the golden data; `tests/configuration/golden_test.ts` provides another one. */
const DATA = new URL(
  Deno.env.get("BATUTA_GOLDEN_DATA") ?? "../../../shared/data/",
  import.meta.url,
);

/** Declares a test only if Talos's golden files exist. */
export function goldenTest(name: string, fn: () => void | Promise<void>): void {
  if (isGolden("talos")) Deno.test(name, fn);
}

/** Reads a golden file as text. */
export function readGolden(path: string): string {
  return Deno.readTextFileSync(new URL(path, DATA));
}

/** Whether a golden file is there. */
export function isGolden(path: string): boolean {
  return exists(new URL(path, DATA));
}

/** Names of the folders under a golden folder, sorted. */
export function goldenFolders(path: string): string[] {
  return [...Deno.readDirSync(new URL(path, DATA))]
    .filter(({ isFile }) => !isFile).map(({ name }) => name).sort();
}

/** Names of the files in a golden folder, sorted. */
export function goldenFiles(path: string): string[] {
  return [...Deno.readDirSync(new URL(path, DATA))]
    .filter(({ isFile }) => isFile).map(({ name }) => name).sort();
}

function exists(url: URL): boolean {
  try {
    Deno.statSync(url);
    return true;
  } catch {
    return false;
  }
}
