// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl disk recovery-key`: prints the recovery key of a cluster's disks. @module */

import { DiskEncryptionService } from "../../../proto/gen/batuta/disk_encryption_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { print } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";

/** Prints the key in the format of a recovery key file. */
export async function runRecoveryKey(
  cluster: string,
  options: ConnectOptions & OutputOptions,
): Promise<void> {
  const { recoveryKey } = await withState(
    options,
    (_, channel) => createClient(DiskEncryptionService, channel).getRecoveryKey({ cluster }),
  );
  print(
    options.output,
    { cluster, recoveryKey },
    () => `# Unlocks the disks of cluster ${JSON.stringify(cluster)}.\n${recoveryKey}\n`,
  );
}
