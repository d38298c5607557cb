// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the built files of the web interface from a folder or from inside the executable.
 *
 * @module
 */

import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { findBundles } from "../../lib/base/bundles.ts";
import { CodedError, ifExists } from "../../lib/base/errors.ts";

/** File contents by file name, gzip-compressed and then base64-encoded. */
export type UiFiles = Readonly<Record<string, string>>;

/** Returns a gzip-compressed file. Nothing is read until the first file is requested. */
export type UiSource = (name: string) => Promise<Uint8Array | undefined>;

/** The HTML page that is served for every view. */
export const START_PAGE = "index.html";

/** The HTML page of the Keeper's web interface. */
export const KEEPER_PAGE = "keeper.html";

/** The installable archive of the Headlamp plugin. */
export const PLUGIN_ARCHIVE = "headlamp-plugin.tar.gz";

/** The URL path below which the manual is served. */
export const HELP_PATH = "/ui/help/";

/** Returns the name of the file that has a page of the manual, such as `clusters/create`. */
export function helpFile(path: string): string {
  return `help.${path.replaceAll("/", ".") || "index"}.html`;
}

/** The bundle of an executable that holds the {@linkcode UiFiles} as JSON. */
export const UI_BUNDLE = "ui";

/** A source that loads all files once; after a failure the next request tries again. */
export function sourceOf(load: () => UiFiles | Promise<UiFiles>): UiSource {
  let loading: Promise<UiFiles> | undefined;
  return async (name) => {
    const files = await (loading ??= Promise.try(load).catch((error) => {
      loading = undefined;
      throw error;
    }));
    return Object.hasOwn(files, name) ? Uint8Array.fromBase64(files[name] ?? "") : undefined;
  };
}

/** Returns the UI files inside the executable, or `undefined` when running from source. */
export function findOwnFiles(): UiSource | undefined {
  const bundles = findBundles();
  return bundles && sourceOf(() => JSON.parse(new TextDecoder().decode(bundles.read(UI_BUNDLE))));
}

/** Reads files from a folder on every request. Throws `invalidArgument` if it has no start page. */
export function filesIn(folder: string): UiSource {
  try {
    Deno.statSync(join(folder, START_PAGE));
  } catch (cause) {
    const message =
      `Cannot use --ui-dir "${folder}": the folder has no ${START_PAGE}; build it with ` +
      '"deno task build:ui --out FOLDER"';
    throw new CodedError("invalidArgument", message, { cause });
  }
  return async (name) => {
    const bytes = await ifExists(Deno.readFile(join(folder, name)));
    return bytes === undefined || name.endsWith(".gz") ? bytes : gzipSync(bytes, { level: 1 });
  };
}
