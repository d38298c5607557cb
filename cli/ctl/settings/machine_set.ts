// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine set`. @module */

import { ctl } from "../../../lib/base/shell.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { withState } from "../connect.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { extensionChanges } from "./extensions.ts";
import { readNameservers, withLinks } from "./live_network.ts";
import { losesNameservers, networkChanges, type NetworkOptions } from "./machine_network.ts";
import { nodeMetadataChanges, type NodeOptions } from "./node_metadata.ts";
import { nameOf, readMachineScope } from "./scope.ts";

interface Options extends ReviewOptions, NetworkOptions, NodeOptions {
  readonly extension?: readonly string[];
}

/** Writes all settings in one plan. */
export async function runMachineSet(word: string, options: Options): Promise<void> {
  await withState(options, async (state, channel) => {
    const [scope, found] = await readMachineScope(state, word);
    const member = options.staticIp ? await withLinks(state, found) : found;
    const kept = losesNameservers(scope, options) ? await readNameservers(state, member) : [];
    const network = kept.length > 0 ? { ...options, nameserver: kept } : options;
    const changes = [
      ...networkChanges(scope, member, network),
      ...nodeMetadataChanges(scope, options),
      ...await extensionChanges(state, scope, options.extension),
    ];
    if (kept.length > 0) console.log(`Keeps the present name servers: ${kept.join(", ")}`);
    if (losesNameservers(scope, network)) {
      console.error(
        "batuta: warning: without DHCP, Talos uses public name servers; to choose them, pass --nameserver",
      );
    }
    if (changes.length === 0) return console.log("Nothing to change");
    const [name, cluster] = [nameOf(member), scope.labels[LABEL_CLUSTER]];
    const question = `Change machine ${name}?`;
    if (!await reviewAndApply(channel, changes, { question }, options)) return;
    console.log(
      `machine ${name} updated; ${
        cluster === undefined
          ? "it gets these settings when it joins a cluster"
          : `to follow the rollout, run "${ctl("rollout", "status", cluster)}"`
      }`,
    );
  });
}
