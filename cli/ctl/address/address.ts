// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl address status` and `update-images`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { draftOf, findResource } from "../../../lib/cosi/typed.ts";
import { AddressService } from "../../../proto/gen/batuta/address_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { getCluster } from "../cluster/list.ts";
import { confirm } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { printRows } from "../output/rows.ts";
import { applyChange, applyChanges, planChanges, refusalOf } from "../plan/change_set.ts";
import type { ReviewOptions } from "../plan/review.ts";
import { checkDryRun } from "../plan/risks.ts";

const UPDATE_IMAGES = 'run "batuta ctl address update-images CLUSTER"';

/** The next step for each kind of use by a machine. */
const MACHINE_ADVICE: Readonly<Record<string, string>> = {
  config: "the new URL is not rolled out yet; check that the cluster is not locked or paused",
  join: "no join request has arrived at the new URL; check that the machine reaches and trusts it",
  image: `the machine needs the address after a reset; ${UPDATE_IMAGES}, or boot it from new media`,
  kms: `the machine needs the address to unlock its disk at every boot; ${UPDATE_IMAGES}`,
  setting: "change the config patch or the site setting that names the former host",
};

/** Prints the uses. Clients do not fail the command, because they can be changed later. */
export async function runAddressStatus(
  options: ConnectOptions & { readonly output: Parameters<typeof printRows>[1] },
): Promise<void> {
  const { uses, machineApiUrl, apiUrl } = await withState(
    options,
    (_, channel) => createClient(AddressService, channel).listUses({}),
  );
  const rows = uses.map(({ kind, name, cluster, address, served, detail }) => (
    { kind, name, cluster, address, served, detail }
  ));
  printRows(rows, options.output, {
    key: "name",
    wide: [],
    empty: `Nothing uses another address than ${machineApiUrl} and ${apiUrl}`,
  });
  if (uses.some(({ kind }) => kind === "userdata")) {
    console.error(
      "batuta: the server cannot read user data; if that of a listed machine has a SideroLinkConfig, " +
        'replace it with the output of "batuta ctl jointoken machine-config", or the machine calls ' +
        "the former address after a reset",
    );
  }
  const advice = Object.entries(MACHINE_ADVICE)
    .filter(([kind]) => uses.some((use) => use.kind === kind))
    .map(([kind, text]) => `\n  ${kind}: ${text}`);
  if (advice.length === 0) return;
  const unserved = new Set(uses.filter(({ served }) => !served).map(({ address }) => address));
  throw new CodedError(
    "failedPrecondition",
    `Machines still depend on a former address; keep it working:${advice.join("")}` +
      [...unserved].map((url) => `\n  ${url} is missing from formerMachineApiUrls`).join(""),
  );
}

/** Starts an upgrade of the cluster's machines to images with the advertised join URL. */
export async function runUpdateImages(word: string, options: ReviewOptions): Promise<void> {
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, word);
    const { uses, machineApiUrl } = await createClient(AddressService, channel).listUses({});
    const own = uses.filter(({ cluster }) => cluster === id);
    const names = (...kinds: string[]) =>
      own.filter(({ kind }) => kinds.includes(kind)).map(({ name }) => name).join(", ");
    const stored = await findResource(state, Cluster, id);
    if (stored === undefined || names("image", "kms") === "") {
      return console.log("Nothing to change");
    }
    // A machine that reboots with a URL that does not work never comes back.
    if (names("config", "join") !== "") {
      throw new CodedError(
        "failedPrecondition",
        `Cannot update the images of cluster "${id}": ${
          names("config", "join")
        } must first join at ` +
          `${machineApiUrl}; see "batuta ctl address status"`,
      );
    }
    const { metadata, spec } = stored;
    const annotations = { ...metadata.annotations, [SETTINGS.imageJoinUrl.key]: machineApiUrl };
    const changes = [applyChange(draftOf(Cluster, metadata, { spec, annotations }))];
    const plan = await planChanges(channel, changes);
    const refusal = refusalOf(plan);
    if (refusal !== undefined) throw refusal;
    console.log(`These machines are drained, upgraded and rebooted: ${names("image", "kms")}`);
    if (options.dryRun) checkDryRun(plan, options);
    if (options.dryRun) return console.log("Dry run: nothing was changed");
    await confirm({ question: `Update the images of cluster ${id}?` }, options);
    await applyChanges(channel, changes, options);
    console.log(
      `the upgrade has started; to follow it, run "${sh`batuta ctl cluster status ${id}`}"`,
    );
  });
}
