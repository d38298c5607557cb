// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine revoke`, `reset-token` and `split`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, putResource } from "../../../lib/cosi/typed.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { Link, LinkStatus } from "../../../resources/link/link.ts";
import { MachineRevocation, SharedUUID } from "../../../resources/link/admission.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { readHostNames, resolveMachine } from "./name.ts";
import { type DryRunOptions, planDryRun, printDryRun, writeOf } from "../plan/dry_run.ts";
import { waitFor } from "../wait.ts";

/** The timeout for the server to remove a WireGuard peer. */
const DISCONNECT_TIMEOUT_MS = 30_000;

/** Revokes a machine, and waits until its WireGuard peer is removed. */
export function runMachineRevoke(
  word: string,
  options: ConnectOptions & DryRunOptions & { readonly reason?: string },
): Promise<void> {
  return withState(options, async (state, channel) => {
    const id = await resolveMachine(state, word);
    const spec = { reason: options.reason ?? "" };
    if (options.dryRun) {
      const action = `disconnect machine ${word}, and refuse it until it is readmitted`;
      return await planDryRun(channel, [writeOf(MachineRevocation, id, { spec })], action);
    }
    await putResource(state, MachineRevocation, { id, spec });
    if (await findResource(state, Link, id) === undefined) {
      console.log(
        `no machine has joined with UUID ${id}; join requests with this UUID will be refused`,
      );
      return;
    }
    await waitFor(state, {
      untilMs: Date.now() + DISCONNECT_TIMEOUT_MS,
      timeout: `Machine "${id}" is revoked, but still connected to the server: ` +
        `see "${sh`batuta ctl explain link ${id}`}"`,
      isReached: async (state) => !await findResource(state, LinkStatus, id),
    });
    console.log(
      `machine ${
        (await readHostNames(state, [id])).withUuid(id)
      } is revoked and disconnected; to undo this, run "${sh`batuta ctl machine readmit ${id}`}"`,
    );
    console.log(
      "the machine may know its join token and can use it to join with another UUID; revoke or limit that token",
    );
    const cluster = (await findResource(state, ClusterMachine, id))?.metadata.labels[LABEL_CLUSTER];
    if (cluster !== undefined) {
      console.log(`the machine is still a member of cluster "${cluster}" and has its secrets`);
    }
  });
}

/** Invalidates the node token of a disconnected machine. */
export function runMachineResetToken(
  word: string,
  options: ConnectOptions & DryRunOptions,
): Promise<void> {
  return withState(options, async (state, channel) => {
    const id = await resolveMachine(state, word);
    if (options.dryRun) return await previewTokenReset(state, id, word);
    await createClient(ManagementService, channel).resetNodeUniqueToken({ id });
    console.log(
      `the node token of machine ${
        (await readHostNames(state, [id])).withUuid(id)
      } was reset; start the machine within one hour to give it a new token`,
    );
  });
}

async function previewTokenReset(state: State, id: string, word: string): Promise<void> {
  const link = await findResource(state, Link, id);
  const doing = `Cannot reset the node token of machine "${word}"`;
  if (link === undefined) throw new CodedError("notFound", `${doing}: it has not joined`);
  if (await findResource(state, MachineRevocation, id)) {
    throw new CodedError("failedPrecondition", `${doing}: it is revoked; readmit it instead`);
  }
  if (link.spec.connected) {
    throw new CodedError("failedPrecondition", `${doing}: it is connected; power it off first`);
  }
  printDryRun(`invalidate the node token of machine ${word}`);
}

/** Marks a UUID as shared by several machines. */
export function runMachineSplit(
  word: string,
  options: ConnectOptions & DryRunOptions,
): Promise<void> {
  return withState(options, async (state, channel) => {
    const id = await resolveMachine(state, word);
    if (options.dryRun) {
      const action = `assign a new UUID to each additional machine that reports ${id}`;
      return await planDryRun(channel, [writeOf(SharedUUID, id, { spec: {} })], action);
    }
    await putResource(state, SharedUUID, { id, spec: {} });
    console.log(
      `each additional machine with UUID ${id} gets a new UUID at its next join request`,
    );
  });
}
