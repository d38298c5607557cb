// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine delete`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { hardwareUuidOf } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { confirm, type ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { awaitRemoval, beginRemoval } from "../resource/delete.ts";
import { readHostNames, resolveMachine } from "./name.ts";
import { type DryRunOptions, planDryRun } from "../plan/dry_run.ts";
import { deleteChange } from "../plan/change_set.ts";

/** Unregisters a machine by deleting its Link, which also deletes its node token and status. */
export async function runMachineRemove(
  word: string,
  options: ConnectOptions & ConfirmOptions & DryRunOptions,
): Promise<void> {
  await withState(options, async (state, channel) => {
    const id = await resolveMachine(state, word);
    const link = await findResource(state, Link, id);
    if (link === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot remove machine "${id}": it has not joined this server, so there is no registration to remove`,
      );
    }
    const names = await readHostNames(state, [id]);
    await refuseMember(state, id, names.inText(id));
    const effects = ["Deletes the machine's registration and node token. Its disks are not wiped."];
    if (options.dryRun) {
      const action = `remove machine ${names.withUuid(id)} from the server`;
      return await planDryRun(channel, [deleteChange(link.metadata)], action, effects);
    }
    await confirm(
      { effects, question: `Remove machine ${names.withUuid(id)} from the server?` },
      options,
    );
    const left = await beginRemoval(state, link.metadata);
    if (left !== undefined) await awaitRemoval(state, left, Infinity);
    console.log(
      `machine ${
        names.withUuid(id)
      } removed; if it runs from boot media, it joins again within a few minutes`,
    );
    console.log(
      `an installed machine has no join token, and joins again after "${sh`batuta ctl machine readmit ${
        hardwareUuidOf(link.metadata)
      }`}"`,
    );
  });
}

async function refuseMember(state: State, id: string, name: string): Promise<void> {
  const member = await findResource(state, ClusterMachine, id) ??
    await findResource(state, MachineSetNode, id);
  if (member === undefined) return;
  const cluster = member.metadata.labels[LABEL_CLUSTER] ?? "";
  throw new CodedError(
    "failedPrecondition",
    `Cannot remove machine "${name}": it belongs to cluster "${cluster}"; first remove it from the cluster with ` +
      `"${sh`batuta ctl machine wipe ${name}`}", with "${sh`batuta ctl delete machinesetnode ${name}`}" or in the cluster's template, and if it will never ` +
      `return, run "${sh`batuta ctl machine release ${name}`}" after that`,
  );
}
