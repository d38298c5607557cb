// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl support`: downloads the support bundle of a cluster. @module */

import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import { CodedError } from "../../lib/base/errors.ts";
import type { ConnectOptions } from "./connect.ts";
import { replacePrivateFile } from "../replace_file.ts";
import { serverCommand } from "./options.ts";

interface SupportOptions extends ConnectOptions {
  readonly output?: string;
  readonly encryptFor?: string[];
}

/** The command `support`. */
export function supportCommand(): CommandUnknownOpts {
  return serverCommand(
    "support",
    "download a support bundle: a cluster's resources, configurations and logs, with secrets redacted",
  )
    .argument("<cluster>", "cluster name")
    .option("-O, --output <file>", "output file (default: support-CLUSTER-TIME.zip)")
    .option("--encrypt-for <key...>", "encrypt the support bundle for these age public keys")
    .action(runSupport);
}

async function runSupport(cluster: string, options: SupportOptions): Promise<void> {
  const { withState } = await import("./connect.ts");
  const { createClient } = await import("../../lib/rpc/client.ts");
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
          missing > 0 ? `; its errors.txt lists ${missing} files that could not be read` : ""
        }`,
      );
      return;
    }
    throw new CodedError("unavailable", "The server did not send a support bundle");
  });
}
