// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster manifests`: how the bootstrap manifests differ from the cluster. @module */

import { oneLine } from "../../../lib/base/words.ts";
import { KEPT_FOR } from "../../../lib/lang/yaml/manifests.ts";
import {
  KubernetesSyncManifestResponse_ResponseType as ResponseType,
  ManagementService,
} from "../../../proto/gen/omni/management_pb.ts";
import { type Channel, createClient } from "../../../lib/rpc/client.ts";
import { confirm, type ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { isData, type OutputOptions } from "../output/formats.ts";
import { print } from "../output/print.ts";
import { type DryRunOptions } from "../plan/dry_run.ts";

interface ManifestOptions extends ConnectOptions, ConfirmOptions, DryRunOptions, OutputOptions {
  readonly apply?: boolean;
  readonly deleteData?: boolean;
  readonly overwrite?: boolean;
}

const REASONS: Readonly<Record<string, string>> = KEPT_FOR;

/** The paths of the objects for which the user has lifted a protection. */
interface Consent {
  readonly deleteData?: string[];
  readonly overwrite?: string[];
}

function sync(channel: Channel, cluster: string, dryRun: boolean, consent: Consent = {}) {
  return createClient(ManagementService, channel)
    .kubernetesSyncManifests({ dryRun, ...consent }, { metadata: { context: cluster } });
}

/** The objects whose data the sync may delete. On a terminal, the user agrees to this list. */
async function chooseDeletions(
  channel: Channel,
  cluster: string,
  options: ManifestOptions,
): Promise<string[]> {
  if (!options.deleteData) return [];
  // A namespace is needed while it has a claim that is kept, and holds data when that goes too.
  const paths = (await Array.fromAsync(sync(channel, cluster, true)))
    .filter(({ keptFor }) => keptFor === "data" || keptFor === "inUse").map(({ path }) => path);
  const deleted = (await Array.fromAsync(sync(channel, cluster, true, { deleteData: paths })))
    .filter(({ path, skipped }) => !skipped && paths.includes(path)).map(({ path }) => path);
  if (options.apply && deleted.length > 0) {
    const effects = deleted.map((path) => `Deletes ${path}, with the data in it.`);
    await confirm(
      { effects, question: `Delete data in cluster ${cluster}?`, name: "delete" },
      options,
    );
  }
  return deleted;
}

/** The objects that the sync takes back from other tools. On a terminal, the user agrees to them. */
async function chooseOverwrites(
  channel: Channel,
  cluster: string,
  options: ManifestOptions,
): Promise<string[]> {
  if (!options.overwrite) return [];
  const released = (await Array.fromAsync(sync(channel, cluster, true)))
    .filter(({ managedBy }) => managedBy !== "");
  if (options.apply && released.length > 0) {
    const effects = released.map(({ path, managedBy }) => `Takes ${path} from ${managedBy}.`);
    await confirm({ effects, question: `Overwrite these objects in cluster ${cluster}?` }, options);
  }
  return released.map(({ path }) => path);
}

/** Prints the differences and the objects that pruning keeps, and applies them when asked. */
export async function runClusterManifests(
  cluster: string,
  given: ManifestOptions,
): Promise<void> {
  const applied = given.apply === true && !given.dryRun;
  const options = { ...given, apply: applied };
  await withState(options, async (_state, channel) => {
    const replies = sync(channel, cluster, !applied, {
      deleteData: await chooseDeletions(channel, cluster, options),
      overwrite: await chooseOverwrites(channel, cluster, options),
    });
    const say = (text: string) => isData(options.output) || console.log(text);
    const [changes, kept, released]: [object[], object[], object[]] = [[], [], []];
    for await (const { responseType, path, diff, skipped, keptFor, managedBy } of replies) {
      if (responseType === ResponseType.ROLLOUT) say(`waiting for the pods of ${oneLine(path)}`);
      else if (managedBy !== "") {
        released.push({ path, managedBy });
        say(oneLine(`skipped ${path}: ${managedBy} has taken it over`));
      } else if (keptFor !== "") {
        kept.push({ path, reason: keptFor });
        const advice = keptFor !== "data"
          ? ""
          : applied
          ? "; it is no longer tracked, and kubectl can delete it"
          : "; --delete-data deletes it";
        const reason = `it left the manifests, but ${REASONS[keptFor] ?? "stays"}${advice}`;
        say(`${applied ? "kept" : "would keep"} ${oneLine(path)}: ${reason}`);
      } else if (!skipped) {
        changes.push({ path, diff });
        say(diff.replace(/[^\P{C}\n]/gu, "\ufffd"));
      }
    }
    const objects = changes.length === 1 ? "1 object" : `${changes.length} objects`;
    const hint = given.dryRun ? " (dry run)" : "; add --apply to apply the changes";
    const outcome = applied ? "changed" : `would change${hint}`;
    const all = released.length > 0 ? "all other" : "all";
    print(
      options.output,
      {
        cluster,
        applied,
        changes,
        ...kept.length > 0 && { kept },
        ...released.length > 0 && { released },
      },
      () =>
        changes.length ? `${objects} ${outcome}\n` : `${all} bootstrap manifests are up to date\n`,
    );
  });
}
