// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the decompressor for compressed fields from the server configuration. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { downloadDictionary } from "../../config/dictionary_file.ts";
import type { Config } from "../../config/parse_config.ts";
import { createDecompressor, type Decompressor } from "./dictionary.ts";
import { openDictionarySupply } from "./dictionary_supply.ts";

/**
 * Creates the decompressor. A missing dictionary is downloaded in the background, or a warning is
 * logged.
 */
export async function openDecompressor(
  { compression, registry, state, dictionaryPath: path }: Config,
  { mayDownload, ...surroundings }: {
    readonly mayDownload: boolean;
    readonly log: Logger;
    readonly signal: AbortSignal;
  },
): Promise<Decompressor> {
  const { dictionaryUrl } = compression;
  const download = compression.download && !registry.offline;
  const supply = await openDictionarySupply({
    ...surroundings,
    path,
    // The default directory then belongs to an installed server, if it exists.
    isOptional: state.kind === "memory" && compression.dictionaryPath === "",
    clock: systemClock,
    ...(mayDownload && download
      ? { download: (signal) => downloadDictionary(dictionaryUrl, signal) }
      : {}),
  });
  const decompressor = createDecompressor(supply);
  if (!(mayDownload && download) && decompressor.note !== undefined) {
    surroundings.log.warn("compressed config patches cannot be read without the zstd dictionary", {
      reason: decompressor.note,
    });
  }
  return decompressor;
}
