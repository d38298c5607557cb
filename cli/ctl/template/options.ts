// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options for cluster templates, which `apply` and `diff` also have. @module */

import { Option } from "@commander-js/extra-typings";

/** How long a command waits for machines to leave, by default. */
export const DELETION_TIMEOUT = "30m";

/** The option `--allowed-dir`. */
export function allowedDirOption() {
  return new Option(
    "--allowed-dir <directory>",
    "directory that a template may read files from, relative to the template (default: the template's directory)",
  );
}
