// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Loads Talos's golden files from the recordings. `tests/configuration/golden_test.ts` takes them from
 * Talos's Go module instead.
 *
 * @module
 */

import { findRecording, recordingTest } from "../../lib/base/testing_recordings.ts";

/** Declares a test of Talos's golden files. */
export function goldenTest(name: string, fn: () => void | Promise<void>): void {
  recordingTest(name, "data/talos", fn);
}

/** Reads a golden file as text. */
export function readGolden(path: string): string {
  return Deno.readTextFileSync(pathOf(path));
}

/** Names of the folders under a golden folder, sorted. */
export function goldenFolders(path: string): string[] {
  return [...Deno.readDirSync(pathOf(path))]
    .filter(({ isFile }) => !isFile).map(({ name }) => name).sort();
}

/** Names of the files in a golden folder, sorted. */
export function goldenFiles(path: string): string[] {
  return [...Deno.readDirSync(pathOf(path))]
    .filter(({ isFile }) => isFile).map(({ name }) => name).sort();
}

/**
 * Since 1.15 the library puts YAML 1.1's booleans and base-60 numbers in double quotes. We keep the
 * single quotes of its earlier versions, because the bytes of a stored configuration must not change.
 */
export function withSingleQuotes(text: string): string {
  return text.replace(/(?<=: |- )"(on|off|yes|no|\d+(?::[0-5]?\d)+(?:\.\d*)?)"$/gm, "'$1'");
}

function pathOf(path: string): string {
  return `${findRecording("data")}/${path}`;
}
