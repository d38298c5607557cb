// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the imported bundles from the registry's directory, and notices changes. @module */

import { join } from "node:path";
import { formatError, ifExists } from "../../lib/base/errors.ts";
import { hasBlob, listNames } from "./blobs.ts";
import { buildCatalogue, type Catalogue } from "./catalogue.ts";
import { blobsOf, type Description, parseDescription } from "./description.ts";

/** An imported bundle. */
export interface StoredBundle {
  readonly name: string;
  /** Absent if it cannot be read. */
  readonly description: Description | undefined;
  /** Why all or a part of the bundle is unusable. */
  readonly problem: string | undefined;
}

/** The imported bundles, as of the last refresh. */
export interface BundleStore {
  readonly bundles: readonly StoredBundle[];
  readonly catalogue: Catalogue;
  /** Reads the directory again if it has changed, and tells whether it had. */
  refresh(): Promise<boolean>;
}

export function bundleDirectory(root: string): string {
  return join(root, "bundles");
}

export function bundlePath(root: string, name: string): string {
  return join(bundleDirectory(root), `${name}.json`);
}

export async function bundleNames(root: string): Promise<string[]> {
  return (await listNames(bundleDirectory(root))).filter((name) => name.endsWith(".json"))
    .map((name) => name.slice(0, -".json".length));
}

/** A value that changes when a bundle is imported or removed. */
async function stampOf(root: string): Promise<string> {
  const stamps = [];
  for (const name of await bundleNames(root)) {
    const info = await ifExists(Deno.stat(bundlePath(root, name)));
    stamps.push([name, info?.ino, info?.ctime]);
  }
  return JSON.stringify(stamps);
}

async function load(root: string): Promise<Pick<BundleStore, "bundles" | "catalogue">> {
  const bundles: StoredBundle[] = [];
  const present = new Set<string>();
  for (const name of await bundleNames(root)) {
    try {
      const description = parseDescription(await Deno.readFile(bundlePath(root, name)));
      let missing = 0;
      for (const blob of blobsOf(description).values()) {
        if (await hasBlob(root, blob)) present.add(blob.digest);
        else missing++;
      }
      const problem = missing === 0 ? undefined : `blobs are missing (${missing}): import it again`;
      bundles.push({ name, description, problem });
    } catch (error) {
      bundles.push({ name, description: undefined, problem: formatError(error) });
    }
  }
  const descriptions = bundles.flatMap(({ description }) => description ?? []);
  const catalogue = buildCatalogue(root, descriptions, ({ digest }) => present.has(digest));
  return { bundles, catalogue };
}

/** Opens the store for reading. A directory that does not exist has no bundles. */
export async function openBundleStore(root: string): Promise<BundleStore> {
  let stamp = await stampOf(root);
  let loaded = await load(root);
  return {
    get bundles() {
      return loaded.bundles;
    },
    get catalogue() {
      return loaded.catalogue;
    },
    refresh: async () => {
      const current = await stampOf(root);
      if (current === stamp) return false;
      loaded = await load(root);
      stamp = current;
      return true;
    },
  };
}
