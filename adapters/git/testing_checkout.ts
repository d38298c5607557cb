// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds a commit in memory, for tests that need no git server. @module */

import { buildCommit } from "./memory_commit.ts";

/** A commit with these files. Equal files give an equal commit ID. */
export function commitOf(files: Readonly<Record<string, string | Uint8Array>>) {
  return buildCommit(Object.entries(files));
}
