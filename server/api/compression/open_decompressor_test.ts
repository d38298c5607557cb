// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, rejects } from "node:assert/strict";
import { silentLogger } from "../../../lib/base/log.ts";
import { parseConfig } from "../../config/parse_config.ts";
import { openDecompressor } from "./open_decompressor.ts";

/** Not even root can read a directory as a file. */
const UNREADABLE = "/";

function open(kind: string, dictionaryPath: string) {
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
    state: { kind, key: { env: "KEY" } },
    compression: { dictionaryPath },
  }));
  return openDecompressor({ ...config, dictionaryPath: UNREADABLE }, {
    mayDownload: false,
    log: silentLogger,
    signal: AbortSignal.abort(),
  });
}

Deno.test("only an in-memory server ignores an unreadable dictionary at the default path", async () => {
  match((await open("memory", "")).note ?? "", /dictionary/);
  await rejects(open("memory", UNREADABLE), /Cannot read the zstd dictionary/);
  await rejects(open("sqlite", ""), /Cannot read the zstd dictionary/);
});
