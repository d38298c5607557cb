// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the options of `soul init` into `soul.yml`, and the Keepers' CA into its file. @module */

import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { formatError } from "../../lib/base/errors.ts";
import { setConfigKeys } from "../config_edit.ts";
import { readText } from "../input_file.ts";
import { replacePrivateFile } from "../replace_file.ts";
import { usageError } from "../usage.ts";

const { parseSoulConfig } = await import("../../soulstack/soul/daemon/config.ts");

/** The options of `soul init` that change the configuration. */
export interface AgentSetup {
  readonly config: string;
  readonly keeper?: readonly string[];
  readonly ports?: string;
  readonly caData?: string;
  readonly sid?: string;
  readonly force?: true;
}

function parseCa(data: string): X509Certificate {
  try {
    return new X509Certificate(Buffer.from(data, "base64"));
  } catch {
    throw usageError(
      '--ca-data is not a certificate in base64: copy the whole value that "keeper init" prints',
    );
  }
}

/** Validates all options before it writes a file. */
export function writeAgentConfig({ config, keeper, ports, caData, sid, force }: AgentSetup): void {
  const [, bootstrap, stream] = /^\s*(\d+)[\s,]+(\d+)\s*$/.exec(ports ?? "") ?? [];
  if (ports !== undefined && (bootstrap === undefined || keeper === undefined)) {
    throw usageError(
      `--ports needs --keeper and two ports, such as 9442,9443: got ${JSON.stringify(ports)}`,
    );
  }
  const ca = caData === undefined ? undefined : parseCa(caData);
  const before = existsSync(config) ? readText(config) : "";
  const text = setConfigKeys(before, {
    sid,
    "keeper.endpoints": keeper?.flatMap((each) => each.split(/[\s,;]+/)).filter(Boolean).map((
      host,
    ) => ({
      host,
      ...ports && { bootstrap_port: Number(bootstrap), event_stream_port: Number(stream) },
    })),
    "keeper.tls.ca": before === "" ? `${dirname(resolve(config))}/ca.pem` : undefined,
  });
  let caFile: string;
  try {
    caFile = parseSoulConfig(text).keeper.tls.ca;
  } catch (error) {
    throw usageError(formatError(error));
  }
  if (ca !== undefined && (force || !existsSync(caFile))) replacePrivateFile(caFile, ca.toString());
  else if (
    ca !== undefined && new X509Certificate(readText(caFile)).fingerprint256 !== ca.fingerprint256
  ) {
    throw usageError(`"${caFile}" has another CA than --ca-data: pass --force to replace it`);
  }
  if (text !== before) replacePrivateFile(config, text);
}
