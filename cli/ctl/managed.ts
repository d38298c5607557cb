// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns when a command changes a resource that a git source or another GitOps tool manages. @module */

import { oneLine } from "../../base/words.ts";
import { isSourceManager } from "../../resources/git_sources/managed.ts";

const warned = new Set<string>();

/** Prints one warning for each manager; `undefined` and "" stand for unmanaged resources. */
export function warnOfManagers(managers: Iterable<string | undefined>): void {
  for (const manager of managers) {
    if (!manager || warned.has(manager)) continue;
    warned.add(manager);
    const name = isSourceManager(manager) ? manager : JSON.stringify(manager.slice(0, 64));
    console.error(
      `batuta: warning: you are changing a resource that ${oneLine(name)} manages; ` +
        "its next sync may undo the change, so make the change in its repository too",
    );
  }
}
