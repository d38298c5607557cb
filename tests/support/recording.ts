// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Loads recordings of other programs and earlier releases, which are stored outside the repository.
 *
 * @module
 */

import { existsSync, readdirSync } from "node:fs";

/** The files of a recording. */
export interface Recording {
  url(path: string): URL;
  has(path: string): boolean;
  read(path: string): string;
  list(path: string): string[];
}

/**
 * Declares a test of the recording in a folder of `../shared`. Skipped if the folder is missing.
 */
export function recordingTest(
  name: string,
  folder: string,
  fn: (recording: Recording, t: Deno.TestContext) => void | Promise<void>,
): void {
  const url = (path: string) => new URL(`../../../shared/${folder}/${path}`, import.meta.url);
  const recording: Recording = {
    url,
    has: (path) => existsSync(url(path)),
    read: (path) => Deno.readTextFileSync(url(path)),
    list: (path) => readdirSync(url(path)).sort(),
  };
  const ignore = !recording.has("");
  const note = ignore ? ` (skipped: there is no ../shared/${folder})` : "";
  Deno.test({ name: name + note, ignore, fn: (t) => fn(recording, t) });
}
