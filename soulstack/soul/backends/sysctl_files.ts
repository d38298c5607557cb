// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the files that set a kernel parameter after another file has set it. @module */

import { basename, join } from "node:path";

/** A file hides those of the same name in the directories after its own. */
const DIRECTORIES = ["etc", "run", "usr/local/lib", "usr/lib", "lib"];

export interface Assignment {
  readonly file: string;
  readonly value: string;
}

/** A path that is missing or private to another user sets nothing that can be reported. */
function unlessUnreadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}

function textOf(path: string): string {
  return unlessUnreadable(() => Deno.readTextFileSync(path)) ?? "";
}

/** If the first separator of a key is a slash, its dots belong to names such as `eth0.1`. */
function dotted(key: string): string {
  return /^[^.]*\//.test(key) ? key.replace(/[./]/g, (each) => each === "/" ? "." : "/") : key;
}

function listLaterFiles(path: string, root: string): string[] {
  const byName = new Map<string, string>();
  for (const directory of DIRECTORIES.toReversed().map((each) => join(root, each, "sysctl.d"))) {
    for (const { name } of unlessUnreadable(() => [...Deno.readDirSync(directory)]) ?? []) {
      if (name.endsWith(".conf") && name > basename(path)) byName.set(name, join(directory, name));
    }
  }
  const hasUfw = /^ENABLED=["']?yes/mi.test(textOf(join(root, "etc/ufw/ufw.conf")));
  return [
    ...[...byName.keys()].sort().flatMap((name) => byName.get(name) ?? []),
    // `sysctl --system` reads this file last, and ufw reads its own when it starts.
    join(root, "etc/sysctl.conf"),
    ...hasUfw ? [join(root, "etc/ufw/sysctl.conf")] : [],
  ];
}

/** Returns a function that finds the last assignment of a key in the files after `path`. */
export function readLaterAssignments(
  path: string,
  root = "/",
): (key: string) => Assignment | undefined {
  const last = new Map<string, Assignment>();
  for (const file of listLaterFiles(path, root)) {
    for (
      const [, key = "", value = ""] of textOf(file).matchAll(/^[ \t]*-?(\w[^\s=]*)[ \t]*=(.*)/gm)
    ) {
      last.set(dotted(key), { file, value: value.trim() });
    }
  }
  return (key) => last.get(dotted(key));
}
