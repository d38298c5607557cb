// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Resolves the symbolic links in the path of a state file.
 *
 * SQLite keeps its write-ahead log next to the real file. A log path derived from the link would be
 * missing, or would sync the wrong file.
 *
 * @module
 */

import { readlinkSync, realpathSync } from "node:fs";
import { dirname, resolve } from "node:path";

/** The maximum length of a chain of symbolic links, the same as the operating system's limit. */
const MAX_LINKS = 40;

/** Follows all links, also to a file that is not there yet; a path without links stays as it is. */
export function realPathOf(path: string): string {
  let found = path;
  for (let links = 0; links < MAX_LINKS; links++) {
    try {
      return realpathSync(found);
    } catch {
      try {
        found = resolve(dirname(found), readlinkSync(found));
      } catch {
        return found;
      }
    }
  }
  return path;
}
