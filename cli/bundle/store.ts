// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta bundle import`, `list` and `remove`: work on the registry's directory. @module */

import { dirname } from "node:path";
import { formatSize } from "../../lib/lang/size.ts";
import { blobPath } from "../../adapters/registry/blobs.ts";
import { sizeOfBundle } from "../../adapters/registry/description.ts";
import { importBundle, removeBundle } from "../../adapters/registry/import.ts";
import { type BundleStore, openBundleStore } from "../../adapters/registry/store.ts";
import type { Config } from "../../server/config/parse_config.ts";
import { readConfig } from "../config_file.ts";
import { createTable } from "../ctl/output/table.ts";
import { isColorTerminal, writeOutput } from "../output_write.ts";
import { usageError } from "../usage.ts";

async function locate(path: string): Promise<{ config: Config; directory: string }> {
  const config = await readConfig(path);
  if (!config.registry.enabled) {
    throw usageError(`the server uses no bundles: set "registry.enabled: true" in ${path}`);
  }
  const { registryDirectory } = await import("../../server/config/registry_section.ts");
  return { config, directory: registryDirectory(config) };
}

function printTable(columns: readonly string[], rows: readonly (readonly string[])[]): void {
  writeOutput(createTable(columns, { bold: isColorTerminal(), inFull: 0 }).render(rows));
}

/** Prints the versions that the server offers because of its bundles. */
async function printOffers({ images }: Config, { catalogue }: BundleStore): Promise<void> {
  const { describeOffers } = await import("../../server/services/bundles/offers.ts");
  const { versions, problems } = describeOffers(catalogue, images);
  const rows = versions.map(({ version, kubernetes, architectures, extensionSets }) => [
    version,
    kubernetes.join(","),
    architectures.join(","),
    extensionSets.join("; "),
  ]);
  if (rows.length === 0) console.log("No version is complete.");
  else printTable(["version", "kubernetes", "architectures", "extensions"], rows);
  for (const problem of problems) console.error(`not offered: ${problem}`);
}

export async function load(file: string, options: { config: string; name?: string }) {
  const { config, directory } = await locate(options.config);
  const { name, images, dictionary } = await importBundle(directory, file, options.name);
  const { DICTIONARY, keepDictionary } = await import("../../server/config/dictionary_file.ts");
  if (dictionary?.digest === `sha256:${DICTIONARY.sha256}`) {
    await Deno.mkdir(dirname(config.dictionaryPath), { recursive: true });
    const bytes = await Deno.readFile(blobPath(directory, dictionary.digest));
    await keepDictionary(config.dictionaryPath, bytes);
  }
  console.log(`Imported bundle "${name}" with ${images.length} images\n`);
  await printOffers(config, await openBundleStore(directory));
}

export async function list(options: { config: string; images?: true }): Promise<void> {
  const { config, directory } = await locate(options.config);
  const store = await openBundleStore(directory);
  if (options.images) {
    const images = store.bundles.flatMap(({ description }) => description?.images ?? []);
    for (const each of new Set(images.map(({ reference }) => reference).sort())) console.log(each);
    return;
  }
  if (store.bundles.length === 0) return console.log("No bundle is imported.");
  printTable(
    ["bundle", "created", "size", "images", "status"],
    store.bundles.map(({ name, description, problem = "complete" }) => [
      name,
      description?.createdAt.slice(0, 10) ?? "",
      description ? formatSize(sizeOfBundle(description)) : "",
      String(description?.images.length ?? ""),
      problem,
    ]),
  );
  console.log("");
  await printOffers(config, store);
}

export async function remove(name: string, options: { config: string }): Promise<void> {
  const { config, directory } = await locate(options.config);
  await removeBundle(directory, name);
  console.log(`Removed bundle "${name}"\n`);
  await printOffers(config, await openBundleStore(directory));
}
