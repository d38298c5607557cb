// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the versions of collections from Ansible Galaxy's `requirements.yml`. @module */

import { join } from "node:path/posix";
import type { Findings } from "../finding.ts";
import type { Sources } from "./sources.ts";
import { COLLECTIONS } from "./role_folders.ts";

const FILES = ["", "collections/"].flatMap((
  folder,
) => [`${folder}requirements.yml`, `${folder}requirements.yaml`]);

export function isInRepository(sources: Sources, root: string, collection: string): boolean {
  return sources.namesIn(join(root, COLLECTIONS, collection.replace(".", "/"))).length > 0;
}

/** Returns the version of each required collection that the repository does not contain. */
export function readPinnedCollections(
  sources: Sources,
  root: string,
  findings: Findings,
): Record<string, string> {
  const versions: Record<string, string> = {};
  const items = FILES.flatMap((file) =>
    sources.find(join(root, file), { about: "the requirements" })?.get("collections")?.items ?? []
  );
  for (const item of items) {
    const name = (item.get("name") ?? item).written;
    // Galaxy also installs from URLs and paths. Such a collection must be in the repository.
    if (!/^\w+\.\w+$/.test(name) || isInRepository(sources, root, name)) continue;
    const version = /^(?:==)? *(\d+\.\d+\.\d+[\w.+-]*)$/.exec(item.get("version")?.written ?? "")
      ?.[1];
    if (version !== undefined) versions[name] = version;
    else {
      findings.error(
        item.place,
        "ansible_collection_unpinned",
        `Collection "${name}" needs one exact version, such as "version: 1.5.4": see "ansible-galaxy collection list"`,
      );
    }
  }
  return versions;
}
