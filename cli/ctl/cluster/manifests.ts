// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster manifests`: how the bootstrap manifests differ from the cluster. @module */

import {
  KubernetesSyncManifestResponse_ResponseType as ResponseType,
  ManagementService,
} from "../../../proto/gen/omni/management_pb.ts";
import { createClient } from "../../../rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { oneLine } from "../../../base/words.ts";
import { print } from "../output/print.ts";
import { isData, type OutputOptions } from "../output/formats.ts";

/** Prints the differences, and applies them when asked. */
export async function runClusterManifests(
  cluster: string,
  options: ConnectOptions & OutputOptions & { readonly apply?: boolean },
): Promise<void> {
  await withState(options, async (_state, channel) => {
    const replies = createClient(ManagementService, channel).kubernetesSyncManifests({
      dryRun: !options.apply,
    }, { metadata: { context: cluster } });
    const say = (text: string) => isData(options.output) || console.log(text);
    const changes = [];
    for await (const { responseType, path, diff, skipped } of replies) {
      if (responseType === ResponseType.ROLLOUT) say(`waiting for the pods of ${oneLine(path)}`);
      else if (!skipped) {
        changes.push({ path, diff });
        say(diff.replace(/[^\P{C}\n]/gu, "\ufffd"));
      }
    }
    const applied = options.apply ?? false;
    const objects = changes.length === 1 ? "1 object" : `${changes.length} objects`;
    const outcome = applied ? "changed" : "would change; add --apply to apply the changes";
    print(
      options.output,
      { cluster, applied, changes },
      () => changes.length ? `${objects} ${outcome}\n` : "all bootstrap manifests are up to date\n",
    );
  });
}
