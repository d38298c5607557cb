// SPDX-License-Identifier: AGPL-3.0-or-later

/** Locates the Omni client's Zstandard dictionary for tests. @module */

import { findRecording } from "../../base/testing_recordings.ts";

/**
 * Returns the directory of the client's Go module, downloading it if needed; `undefined` on
 * failure.
 */
export async function findClientModule(): Promise<string | undefined> {
  try {
    const { success, stdout } = await new Deno.Command("go", {
      args: ["mod", "download", "-json", "github.com/siderolabs/omni/client"],
      cwd: new URL("../../../tests/support/go/omnictl/", import.meta.url),
    }).output();
    return success ? JSON.parse(new TextDecoder().decode(stdout)).Dir : undefined;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}

async function findDictionary(): Promise<string> {
  // A recorded copy saves the download through Go.
  const recorded = findRecording("data/omni/config.1.zdict");
  if (recorded !== undefined) return recorded;
  const module = await findClientModule();
  return module === undefined ? "" : `${module}/pkg/compression/data/config.1.zdict`;
}

/** The path of the dictionary; empty if it is unavailable. */
export const DICTIONARY_PATH: string = await findDictionary();

/** The title suffix of tests that need the dictionary; empty if they can run. */
export const NO_DICTIONARY: string = DICTIONARY_PATH === ""
  ? " (skipped: Go cannot bring the dictionary)"
  : "";
