// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the files besides its databases that a server needs on its host. Every key with the syntax
 * `path` is included, so a new key needs no change here.
 *
 * @module
 */

import { join } from "node:path";
import { apiDirectoryOf } from "./api_url.ts";
import { DOCUMENT } from "./document.ts";
import type { Config } from "./parse_config.ts";

/** A path that may also be a directory, or not exist. */
export interface HostFile {
  /** The same on every host: the configuration key, or one of {@linkcode CA_FILES}. */
  readonly name: string;
  readonly path: string;
}

/** The files of the built-in CA. */
export const CA_FILES: readonly string[] = ["ca.key", "ca.pem"];

/**
 * Databases, programs and the state keys. A server must never open one of its databases as a plain
 * file, because closing that file would release the database's locks.
 */
const EXCLUDED = /\.path$|\.binary$|^state\.key\./;

/** The certificates, keys and other files that a configuration names, and the built-in CA. */
export function hostFilesOf(config: Config): HostFile[] {
  const { compression, dictionaryPath } = config;
  const resolved = { ...config, compression: { ...compression, dictionaryPath } };
  return [
    ...CA_FILES.map((name) => ({ name, path: join(apiDirectoryOf(config), name) })),
    ...DOCUMENT.describe("").filter(({ syntax, path }) => syntax === "path" && !EXCLUDED.test(path))
      .flatMap(({ path }) => filesAt(resolved, path.split("."), "")),
  ];
}

function filesAt(value: unknown, keys: readonly string[], name: string): HostFile[] {
  if (Array.isArray(value)) {
    return value.flatMap((item, at) => filesAt(item, keys, `${name}[${at}]`));
  }
  const key = keys[0]?.replace("[]", "");
  if (key === undefined) return typeof value === "string" && value ? [{ name, path: value }] : [];
  return filesAt(Reflect.get(Object(value), key), keys.slice(1), name ? `${name}.${key}` : key);
}
