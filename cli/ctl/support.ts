// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl support`: all that is known of a cluster, without its secrets, in one file. @module */

import { Command } from "commander";
import { CodedError } from "../../base/errors.ts";
import { createClient } from "../../rpc/client.ts";
import { type ConnectOptions, withConnection, withState } from "./connect.ts";
import { replacePrivateFile } from "../replace_file.ts";

interface SupportOptions extends ConnectOptions {
  readonly output?: string;
  readonly encryptFor?: string[];
}

/** The command. */
export function supportCommand(): Command {
  return withConnection(new Command("support"))
    .description(
      "save the resources, configurations and logs of a cluster, redacted, as a zip file",
    )
    .argument("<cluster>")
    .option("-O, --output <file>", "where it goes; support-CLUSTER-TIME.zip without")
    .option("--encrypt-for <key...>", "public keys of age that alone can open it")
    .action(runSupport);
}

async function runSupport(cluster: string, options: SupportOptions): Promise<void> {
  const { ManagementService } = await import("../../proto/gen/omni/management_pb.ts");
  const { encryptFor: encryptionRecipients = [] } = options;
  const encrypt = encryptionRecipients.length > 0;
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  const path = options.output ??
    `support-${encodeURIComponent(cluster)}-${time}.zip${encrypt ? ".age" : ""}`;
  await withState(options, async (_state, channel) => {
    let missing = 0;
    const replies = createClient(ManagementService, channel).getSupportBundle({
      cluster,
      encrypt,
      encryptionRecipients,
    });
    for await (const { progress, bundleData } of replies) {
      if (progress?.error) missing++;
      if (bundleData.length === 0) continue;
      replacePrivateFile(path, bundleData);
      console.log(
        `Wrote ${path}${
          missing > 0 ? `; errors.txt in it names ${missing} files that could not be read` : ""
        }`,
      );
      return;
    }
    throw new CodedError("unavailable", "The server sent no bundle");
  });
}
