// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the address and the credentials for calling a machine's Talos API.
 *
 * A cluster member is called with the cluster's credentials. The connection itself detects whether
 * the machine accepts them or is in maintenance mode, where the tunnel needs no credentials.
 *
 * @module
 */

import {
  derived,
  type FactsOf,
  follow,
  one,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../lib/cosi/inputs.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { Secret } from "../../lib/base/redact.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import type { TalosCredentials, TalosTarget } from "../../talos/target.ts";

/** The inputs of a target besides the Machine, for a primary with a machine's ID. */
export const TARGET_INPUTS = {
  clusterMachine: one(ClusterMachine),
  link: one(Link),
  // Triggers no reconciliation: no machine is configured before its cluster has credentials.
  talosConfig: follow(
    one(ClusterMachine),
    TalosConfig,
    (member) => member?.metadata.labels[LABEL_CLUSTER],
  ),
};

/** The values of {@linkcode TARGET_INPUTS}. */
export type TargetFacts = FactsOf<typeof TARGET_INPUTS>;

/** The target of the machine with the primary's ID; absent if the Machine no longer exists. */
export const TARGET = derived(
  { machine: one(Machine), ...TARGET_INPUTS },
  (facts) => facts.machine && targetOf(facts.machine, facts),
);

/** The WireGuard key that identifies the machine's current boot; empty if its Link is deleted. */
export const BOOT = derived({ link: one(Link) }, ({ link }) => link?.spec.nodePublicKey ?? "");

/** Lets a `gather` find any machine and call {@linkcode findTarget} for it. */
export const OTHER_TARGETS = unread(quiet(TARGET));

/** Reads the inputs of a machine's target and derives it. */
export async function findTarget(
  machine: Resource<typeof Machine>,
  reader: ReaderOf<typeof TARGET_INPUTS>,
): Promise<TalosTarget> {
  return targetOf(machine, await readInputs(TARGET_INPUTS, machine, reader));
}

/** Builds the address, boot and credentials for calls to a machine. */
export function targetOf(
  machine: Resource<typeof Machine>,
  { link, talosConfig }: TargetFacts,
): TalosTarget {
  const target = {
    machineId: machine.metadata.id,
    address: machine.spec.managementAddress,
    boot: link?.spec.nodePublicKey ?? "",
  };
  return talosConfig === undefined
    ? target
    : { ...target, credentials: credentialsOf(talosConfig) };
}

/** A cache, so that all controllers and sessions share one decoded copy for each cluster. */
const CREDENTIALS = new WeakMap<object, TalosCredentials>();

/** Decodes the credentials of a cluster. */
export function credentialsOf({ spec }: Resource<typeof TalosConfig>): TalosCredentials {
  const credentials = CREDENTIALS.get(spec) ??
    { ca: fromBase64(spec.ca), crt: fromBase64(spec.crt), key: new Secret(fromBase64(spec.key)) };
  CREDENTIALS.set(spec, credentials);
  return credentials;
}

function fromBase64(text: string): string {
  return new TextDecoder().decode(Uint8Array.fromBase64(text));
}
