// SPDX-License-Identifier: AGPL-3.0-or-later

/** Remembers the configurations that `init --dir` wrote, so that `serve` finds them. @module */

import { readTextFile } from "../../lib/base/text_file.ts";
import { inConfigFolder, type Platform } from "../platform.ts";
import { replacePrivateFile, withFileLock } from "../replace_file.ts";

/** The user's list of configuration files, with one path on each line. */
function findList(platform: Platform): string | undefined {
  return inConfigFolder(platform, "batuta", "servers");
}

/** The remembered configuration files that still exist. */
export function listKnownServers(platform: Platform): string[] {
  const list = findList(platform);
  if (list === undefined || !platform.exists(list)) return [];
  return readTextFile(list).split(/\r?\n/).filter((path) =>
    path.startsWith("/") && platform.exists(path)
  );
}

/** Adds the absolute path of a configuration file. Does nothing for a user without a home. */
export function rememberServer(platform: Platform, config: string): void {
  const list = findList(platform);
  if (list === undefined) return;
  withFileLock(list, () => {
    const paths = new Set([...listKnownServers(platform), config]);
    replacePrivateFile(list, `${[...paths].join("\n")}\n`);
  });
}
