// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decompresses the large fields that Omni clients compress with a Zstandard dictionary.
 *
 * The dictionary is a data file of the Omni client and is not shipped with Batuta;
 * `dictionary_supply.ts` loads it. Without it, only fields that need it fail, with an error that
 * says so.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { DICTIONARY } from "../../config/dictionary_file.ts";
import { decompressFrames, type Dictionary, readFrameHeader } from "../../../lib/lang/zstd/zstd.ts";

/** Advice on how to install the dictionary. */
export const REMEDY =
  'run "batuta dictionary --fetch" or "batuta dictionary --file FILE" on the server';

/**
 * The limit for decompressed content, in bytes. No realistic configuration or manifest is larger.
 */
const MAX_CONTENT_BYTES = 16 << 20;
/** Content up to this size, in bytes, is allowed at any compression ratio. */
const FREE_CONTENT_BYTES = 4 << 20;
/** The highest allowed compression ratio; even repetitive text stays below it. */
const MAX_RATIO = 256;

/** Reads compressed fields. */
export interface Decompressor {
  /** A warning that the dictionary is missing; `undefined` once it is loaded. */
  readonly note: string | undefined;
  /**
   * Decompresses a field.
   *
   * @throws CodedError `invalidArgument` if the field is malformed or too large, or needs the dictionary
   *   while it is missing.
   */
  decompress(bytes: Uint8Array): Uint8Array;
  /**
   * Tries to load the dictionary if the field needs it, and resolves when the attempt ends. Returns
   * `undefined` if there is nothing to wait for. Never rejects.
   */
  prepare(bytes: Uint8Array): Promise<void> | undefined;
}

/** Provides the dictionary once it is loaded. */
export interface DictionarySupply {
  readonly dictionary: Dictionary | undefined;
  /** Why the dictionary is missing, if known. */
  readonly problem?: string | undefined;
  /** Tries to load the dictionary again, with a timeout; never rejects. */
  bring(): Promise<void>;
}

/** Whether the frame header refers to the dictionary; false for invalid data. */
function namesDictionary(bytes: Uint8Array): boolean {
  try {
    return readFrameHeader(bytes).dictionaryId === DICTIONARY.id;
  } catch {
    return false;
  }
}

/** Creates a decompressor over a supply; without one, the dictionary stays missing. */
export function createDecompressor(
  supply: DictionarySupply = { dictionary: undefined, bring: () => Promise.resolve() },
): Decompressor {
  const missing = (): string => {
    const reason = supply.problem === undefined ? "" : ` (${supply.problem})`;
    return `the zstd dictionary is missing${reason}, so the server cannot read large patches from omnictl: ${REMEDY}`;
  };
  return {
    get note() {
      return supply.dictionary === undefined ? missing() : undefined;
    },
    prepare: (bytes) =>
      supply.dictionary === undefined && namesDictionary(bytes) ? supply.bring() : undefined,
    decompress(bytes) {
      const { dictionary } = supply;
      if (dictionary === undefined && readFrameHeader(bytes).dictionaryId === DICTIONARY.id) {
        throw new CodedError("invalidArgument", `Cannot decompress: ${missing()}`);
      }
      const allowed = Math.max(FREE_CONTENT_BYTES, bytes.length * MAX_RATIO);
      return decompressFrames(bytes, Math.min(MAX_CONTENT_BYTES, allowed), dictionary);
    },
  };
}
