// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Loads the Zstandard dictionary from its file, and downloads it if the file is missing.
 *
 * This is tried at startup and whenever a field needs the dictionary, so a file copied in manually
 * is found without a restart and a failed download is retried.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { DICTIONARY, isDictionary, keepDictionary } from "../../config/dictionary_file.ts";
import { type DictionarySupply, REMEDY } from "./dictionary.ts";
import { readDictionary } from "../../../lib/lang/zstd/zstd.ts";

export interface SupplyOptions {
  /** The path of the dictionary file. */
  readonly path: string;
  /** Whether a file that cannot be used counts as missing. */
  readonly isOptional?: boolean;
  /** Downloads the dictionary; absent if downloads are disabled. */
  readonly download?: (signal: AbortSignal) => Promise<Uint8Array>;
  readonly clock: Clock;
  readonly log: Logger;
  /** Aborts when the server stops. */
  readonly signal: AbortSignal;
}

/** Download timeout, in ms. A write may be waiting, and the file is small. */
const DOWNLOAD_TIMEOUT_MS = 15_000;
/** Delay before a failed download is retried, in ms. */
const PAUSE_MS = 10_000;

async function readFile(path: string): Promise<Uint8Array | undefined> {
  try {
    return await Deno.readFile(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw new CodedError(
      "invalidArgument",
      `Cannot read the zstd dictionary for config patches "${path}"`,
      {
        cause: error,
      },
    );
  }
}

async function readKept(path: string): Promise<Uint8Array | undefined> {
  const bytes = await readFile(path);
  if (bytes === undefined || isDictionary(bytes)) return bytes;
  throw new CodedError(
    "invalidArgument",
    `Cannot use the zstd dictionary for config patches "${path}": its SHA-256 must be ${DICTIONARY.sha256}; ${REMEDY}`,
  );
}

/**
 * Loads the dictionary. A missing file is downloaded in the background, if downloads are enabled.
 *
 * @throws CodedError `invalidArgument` if the file exists but is not the dictionary.
 */
export async function openDictionarySupply(options: SupplyOptions): Promise<DictionarySupply> {
  const { path, download, clock, log } = options;
  const kept = await readKept(path).catch((error) =>
    options.isOptional ? undefined : Promise.reject(error)
  );
  let dictionary = kept && readDictionary(kept);
  let problem: string | undefined;
  let failedAt = -Infinity;
  let running: Promise<void> | undefined;

  const fetchAndKeep = async (): Promise<Uint8Array | undefined> => {
    if (download === undefined || clock.nowMs() - failedAt < PAUSE_MS) return undefined;
    const signal = AbortSignal.any([options.signal, AbortSignal.timeout(DOWNLOAD_TIMEOUT_MS)]);
    const bytes = await download(signal);
    try {
      await keepDictionary(path, bytes);
    } catch (error) {
      // The copy in memory still works; the next start downloads the file again.
      log.warn("zstd dictionary for compressed config patches cannot be saved", {
        id: path,
        error,
      });
    }
    return bytes;
  };
  const look = async (): Promise<void> => {
    try {
      const bytes = await readKept(path) ?? await fetchAndKeep();
      if (bytes === undefined) return;
      dictionary = readDictionary(bytes);
      log.info("zstd dictionary for compressed config patches loaded");
    } catch (error) {
      if (options.signal.aborted) return;
      failedAt = clock.nowMs();
      problem = formatError(error);
      log.warn("zstd dictionary for compressed config patches is missing", { error });
    }
  };
  const bring = (): Promise<void> => {
    running ??= look().finally(() => {
      running = undefined;
    });
    return running;
  };
  if (dictionary === undefined && download !== undefined) void bring();
  return {
    get dictionary() {
      return dictionary;
    },
    get problem() {
      return problem;
    },
    bring,
  };
}
