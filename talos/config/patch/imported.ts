// SPDX-License-Identifier: AGPL-3.0-or-later

/** Removes the settings that the server manages from a patch that `omnictl cluster import` made. @module */

import { INSTALLATION } from "../adoption/compare.ts";
import { isJoinDocument } from "../adoption/join_documents.ts";
import { editPatch, sanitizeUserPatch } from "./forbidden.ts";

/**
 * Drops the installer, the documents that connected the machine to an earlier server, and the
 * forbidden fields that older clients leave in.
 *
 * @throws CodedError `invalidArgument` if it is not a strategic merge patch.
 */
export function cleanImportedPatch(text: string): string {
  const edited = editPatch(text, (document) => {
    const [kind, name, machine] = ["kind", "name", "machine"].map((key) => document.get(key));
    if (isJoinDocument({ kind: String(kind), name: name === undefined ? name : String(name) })) {
      return document.clear();
    }
    const install: unknown = machine instanceof Map ? machine.get("install") : undefined;
    if (!(machine instanceof Map && install instanceof Map)) return;
    // A patched image would block every upgrade.
    for (const field of INSTALLATION) install.delete(field);
    // A machine that booted from a disk image may have no install section, which a new one needs.
    if (install.size === 0 || install.has("$patch")) machine.delete("install");
  });
  return edited === "" ? edited : sanitizeUserPatch(edited);
}
