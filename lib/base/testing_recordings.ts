// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Loads recordings of other programs and earlier releases. They are stored outside the repository, in
 * the folder that `BATUTA_RECORDINGS` names.
 *
 * @module
 */

import { existsSync, readdirSync } from "node:fs";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";

/** The files of a recording. */
export interface Recording {
  url(path: string): URL;
  has(path: string): boolean;
  read(path: string): string;
  list(path: string): string[];
}

/** The absolute path of a recorded file or folder; `undefined` if it is not there. */
export function findRecording(path: string): string | undefined {
  const root = Deno.env.get("BATUTA_RECORDINGS");
  return root && existsSync(resolve(root, path)) ? resolve(root, path) : undefined;
}

/** Declares a test of the recording in a folder. Without the folder, it is reported as skipped. */
export function recordingTest(
  name: string,
  folder: string,
  fn: (recording: Recording, t: Deno.TestContext) => void | Promise<void>,
): void {
  const root = findRecording(folder);
  if (root === undefined) {
    return Deno.test.ignore(`${name} (skipped: BATUTA_RECORDINGS has no ${folder})`, () => {});
  }
  const url = (path: string) => new URL(path, pathToFileURL(`${root}/`));
  const recording: Recording = {
    url,
    has: (path) => existsSync(url(path)),
    read: (path) => Deno.readTextFileSync(url(path)),
    list: (path) => readdirSync(url(path)).sort(),
  };
  Deno.test(name, (t) => fn(recording, t));
}
