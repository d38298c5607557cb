// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options for cluster templates, which `apply` and `diff` also have. @module */

import { Option } from "@commander-js/extra-typings";
import { collect } from "../../repeated_option.ts";

/** How long a command waits for machines to leave, by default. */
export const DELETION_TIMEOUT = "30m";

/** The option `--allowed-dir`. */
export function allowedDirOption() {
  return new Option(
    "--allowed-dir <directory>",
    "directory that a template may read files from, relative to the template (default: its git repository, without hidden files; or else its directory)",
  );
}

/** The option `--include` or `--exclude`, which selects the files of a directory as a git source does. */
export function patternOption<const Name extends "include" | "exclude">(name: Name) {
  const description = name === "include"
    ? "in a directory, read only these files; as in .gitignore; repeatable"
    : "in a directory, do not read these files or directories; repeatable";
  return new Option(`--${name} <pattern>` as const, description).argParser(collect);
}
