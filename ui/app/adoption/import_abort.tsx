// SPDX-License-Identifier: AGPL-3.0-or-later

/** Aborts the import of a running cluster. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import { State } from "../../../proto/gen/cosi/resource_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Api } from "../../core/connection/api.ts";
import { Code } from "../../core/parts/text.tsx";
import { toWire } from "../../core/preview/documents.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { getImporting } from "./import_unlock.ts";

const ATTEMPTS = 5;

/** Updates the phase, because a teardown has no version check: after an unlock, it resets machines. */
async function tearDownWithoutReset(api: Api, id: string, attempt = 1): Promise<void> {
  const { metadata, spec } = await getImporting(api, id);
  const newResource = toWire(Cluster, { metadata: { ...metadata, phase: "tearingDown" }, spec });
  try {
    await api.client(State).update({ newResource, options: { expectedPhase: "running" } });
  } catch (error) {
    if (codeOf(error) !== "failedPrecondition" || attempt === ATTEMPTS) throw error;
    await tearDownWithoutReset(api, id, attempt + 1);
  }
}

/** Removes an imported cluster from the server. Only the CLI can restore the nodes' configuration. */
export function importAbort(id: string): Proposal {
  const command = ctl("cluster", "adopt", "--talosconfig", "talosconfig", "--name", id, "--abort");
  const abort = async (api: Api) => {
    await tearDownWithoutReset(api, id);
    return (
      <div className="stack tight">
        <p>
          The nodes still connect to this server. To restore their configuration, run this on your
          computer. After omnictl cluster import, apply the files of its ZIP archive instead.
        </p>
        <Code label="Command that restores the nodes" text={command} />
      </div>
    );
  };
  return {
    title: `Abort the import of ${id}`,
    verb: "Abort import",
    plan: async (api) => {
      await getImporting(api, id);
      return {
        steps: [call(`Remove cluster ${id} from the server`, abort)],
        notes: [
          "The cluster keeps running. No machine is drained or reset, and etcd is not changed.",
          "The nodes keep connecting to this server until you run the command below.",
        ],
        command,
      };
    },
  };
}
