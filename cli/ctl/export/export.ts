// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster export`. @module */

import { resolve } from "node:path";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ClusterExportService } from "../../../proto/gen/batuta/export_pb.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { type AdoptingServer, refuseDuringAdoption, waitForRemoval } from "../adoption/server.ts";
import { getCluster } from "../cluster/list.ts";
import { confirm, type ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readList, readTimeout } from "../usage.ts";
import { executeDetach } from "./detach.ts";
import {
  adminCredentialsOf,
  checkDirectory,
  fetchExport,
  readExportedIds,
  readIndex,
  writeExport,
} from "./files.ts";
import { deleteAdoptionToken } from "./join_token.ts";

/** The options of the command. */
export interface ExportOptions extends ConnectOptions, ConfirmOptions {
  readonly to: string;
  readonly detach?: boolean;
  readonly nodes?: readonly string[];
  readonly skipEndpointCheck?: boolean;
  readonly dryRun?: boolean;
  readonly timeout: string;
}

function listed(lines: readonly string[]): string {
  return lines.map((line) => `\n  - ${oneLine(line)}`).join("");
}

/** Shows the server's report and asks. Returns false after a dry run. */
async function review({ channel, say }: AdoptingServer, cluster: string, options: ExportOptions) {
  const { blockers, notes } = await createClient(ClusterExportService, channel).checkDetach({
    cluster,
  });
  if (blockers.length > 0) {
    const message = `Cannot detach cluster "${cluster}":${listed(blockers)}`;
    throw new CodedError("failedPrecondition", message);
  }
  for (const note of notes) say(`note: ${note}`);
  if (options.dryRun) {
    say("Dry run: nothing was changed");
    return false;
  }
  await confirm({ question: `Detach cluster ${cluster} from the server?`, name: cluster }, options);
  return true;
}

async function detach(server: AdoptingServer, name: string, options: ExportOptions): Promise<void> {
  const { state, say } = server;
  const { to: directory } = options;
  const stored = await findResource(state, Cluster, name);
  const earlier = readIndex(directory);
  const isRemoved = stored === undefined ||
    stored.metadata.phase !== "running" && isDetaching(stored.metadata);
  const isLeaving = isRemoved && earlier.cluster === name && earlier.detach === true;
  const cluster = isLeaving ? name : await getCluster(state, name);
  if (!isLeaving && stored?.metadata.phase === "tearingDown") {
    throw new CodedError(
      "failedPrecondition",
      `Cannot export cluster "${cluster}": it is being removed; to finish a detach, repeat it with the same --to`,
    );
  }
  checkDirectory(directory, cluster);
  if (!isLeaving && !options.dryRun) await refuseDuringAdoption(server, "detach", cluster);
  const timeLeftMs = server.untilMs - Date.now();
  if (isLeaving) await waitForRemoval(server, cluster);
  else if (await review(server, cluster, options)) {
    // The time at the prompt does not count against --timeout.
    server = { ...server, untilMs: Date.now() + timeLeftMs };
    const request = {
      addresses: readList(options.nodes),
      checksEndpoint: !options.skipEndpointCheck,
    };
    await executeDetach(server, { cluster, directory, ...request }).catch((cause) => {
      const code = codeOf(cause);
      if (code === undefined) throw cause;
      const message =
        `Cannot finish the detach of cluster "${cluster}" (repeat the command to continue)`;
      throw new CodedError(code, message, { cause });
    });
  } else return;
  if (!options.dryRun) await deleteAdoptionToken(server, cluster, readExportedIds(directory));
  const [talosconfig = "", kubeconfig = ""] = ["talosconfig", "kubeconfig"].map((file) =>
    resolve(directory, file)
  );
  say(`cluster ${cluster} is detached; to use it, run:`);
  say(sh`export TALOSCONFIG=${talosconfig} KUBECONFIG=${kubeconfig}`);
}

/** Writes the export, and with `detach` hands the cluster over. */
export async function exportCluster(
  server: AdoptingServer,
  word: string,
  options: ExportOptions,
): Promise<void> {
  if (options.detach) return await detach(server, word.trim(), options);
  const cluster = await getCluster(server.state, word);
  checkDirectory(options.to, cluster);
  const exported = await fetchExport(server.channel, cluster, false);
  const credentials = await adminCredentialsOf(exported);
  // The files have the desired configurations, also those that the server keeps from the machines.
  const { risks = [] } = (await findResource(server.state, ClusterRiskStatus, cluster))?.spec ?? {};
  const held = risks.filter(({ verdict }) => verdict >= RiskVerdict.UNACKNOWLEDGED);
  await writeExport(options.to, exported, { cluster, credentials, held });
  server.say(
    `cluster ${cluster} is exported to ${options.to}; these files give full control over it`,
  );
  for (const { message } of held) {
    console.error(
      oneLine(
        `warning: the patches and machines/*.held may have a change that is held back: ${message}`,
      ),
    );
  }
}

/** Checks the options, connects and exports. */
export async function runClusterExport(word: string, options: ExportOptions): Promise<void> {
  const untilMs = Date.now() + readTimeout(options.timeout);
  if (options.to.trim() === "") throw usageError("--to must name a directory");
  if (!options.detach && (options.nodes || options.skipEndpointCheck || options.dryRun)) {
    throw usageError("--nodes, --skip-endpoint-check and --dry-run need --detach");
  }
  // A closed pipe must not interrupt a detach.
  const say = (line: string) => writeOutput(`${oneLine(line)}\n`, () => {});
  await withState(
    options,
    (state, channel) => exportCluster({ state, channel, say, untilMs }, word, options),
  );
}
