// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes the cloud-init data with which new machines enroll and start their agents. @module */

import { X509Certificate } from "node:crypto";
import { shellWord } from "../../../lib/base/shell.ts";
import { readKeyFile } from "../../../lib/base/text_file.ts";
import type { KeeperConfig } from "../config/config.ts";

/**
 * All machines of a batch get the same data, and each finds its token by its host name. `own` is
 * the user's cloud-init data, which runs first and can install the agent.
 */
export function writeUserdata(
  { cloud, listen }: KeeperConfig,
  tokens: ReadonlyMap<string, string>,
  own: string,
): string {
  const ca = new X509Certificate(readKeyFile(listen.grpc.event_stream.tls.ca));
  const script = [
    "#!/bin/sh",
    "set -eu",
    'case "$(hostname | cut -d. -f1)" in',
    ...[...tokens].map(([sid, token]) => `  ${sid.split(".")[0]}) sid=${sid} token=${token} ;;`),
    '  *) echo "There is no bootstrap token for the host name $(hostname)" >&2; exit 1 ;;',
    "esac",
    `SOUL_BOOTSTRAP_TOKEN=$token soul init --sid "$sid" --keeper ${
      shellWord(cloud.keepers.map(({ host }) => host).join())
    } --ports ${cloud.bootstrap_port},${cloud.event_stream_port} --ca-data ${
      ca.raw.toString("base64")
    }`,
    "systemctl enable --now soul",
    "",
  ].join("\n");
  if (own.trim() === "") return script;
  const boundary = crypto.randomUUID();
  // cloud-init finds the type of a plain part from its first line, and runs scripts by file name.
  const part = (name: string, text: string) =>
    `--${boundary}\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: base64\n` +
    `Content-Disposition: attachment; filename="${name}"\n\n${
      new TextEncoder().encode(text).toBase64()
    }\n`;
  return `Content-Type: multipart/mixed; boundary="${boundary}"\nMIME-Version: 1.0\n\n` +
    `${part("profile", own)}${part("soul-init", script)}--${boundary}--\n`;
}
