// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta dictionary`: installs the zstd dictionary with which Omni clients compress large fields.
 *
 * @module
 */

import { Command } from "commander";
import { CodedError, codeOf } from "../lib/base/errors.ts";
import { readConfig } from "./config_file.ts";
import { usageError } from "./usage.ts";

interface DictionaryOptions {
  readonly fetch?: true;
  readonly file?: string;
  readonly out?: string;
  readonly config?: string;
}

/** The timeout for downloading the 64 KiB dictionary, in ms. */
const DOWNLOAD_MS = 60_000;

/** The command `dictionary`, which installs the dictionary at the path that the server reads. */
export function dictionaryCommand(): Command {
  return new Command("dictionary")
    .description(
      "install the zstd dictionary that omnictl and providers use to compress large config patches",
    )
    .option(
      "--fetch",
      "download the zstd dictionary for compressed config patches from its public source",
    )
    .option(
      "--file <file>",
      "install this local copy of the zstd dictionary for config patches, for example on an air-gapped site",
    )
    .option(
      "--config <file>",
      "server configuration file that sets the path of the zstd dictionary for config patches",
    )
    .option(
      "--out <file>",
      "write the zstd dictionary for config patches to this path, not the configured one",
    )
    .action(installDictionary);
}

async function installDictionary(options: DictionaryOptions): Promise<void> {
  if ((options.fetch === undefined) === (options.file === undefined)) {
    throw usageError(
      "either --fetch or --file must be given, as the source of the zstd dictionary for config patches",
    );
  }
  const { DICTIONARY, DICTIONARY_URL, downloadDictionary, isDictionary, keepDictionary } =
    await import("../server/config/dictionary_file.ts");
  const config = options.config === undefined ? undefined : await readConfig(options.config);
  const out = options.out ?? config?.dictionaryPath ?? "/var/lib/batuta/config.1.zdict";
  const url = config?.compression.dictionaryUrl ?? DICTIONARY_URL;
  const bytes = options.file === undefined
    ? await downloadDictionary(url, AbortSignal.timeout(DOWNLOAD_MS)).catch(adviseFile)
    : await Deno.readFile(options.file);
  if (!isDictionary(bytes)) {
    throw new CodedError(
      "invalidArgument",
      `Cannot use ${options.file}: it is not the dictionary with the SHA-256 ${DICTIONARY.sha256}, the zstd dictionary for config patches`,
    );
  }
  try {
    await keepDictionary(out, bytes);
  } catch (cause) {
    throw new CodedError(
      codeOf(cause) ?? "invalidArgument",
      `Cannot write ${out}, the zstd dictionary for config patches; pass the server's configuration with --config, or another path with --out`,
      { cause },
    );
  }
  console.log(`the dictionary is in ${out}; a running server loads it without a restart`);
}

function adviseFile(cause: unknown): never {
  throw new CodedError(
    "unavailable",
    "Cannot download the dictionary for zstd-compressed config patches; copy the file to this host and use --file",
    {
      cause,
    },
  );
}
