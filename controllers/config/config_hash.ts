// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The hash that identifies a machine's configuration to rollouts, the health gate and rollbacks.
 *
 * A worker's configurations are all hashed with the control plane addresses that it had first. So new
 * addresses are no new configuration, and a worker that has never got any has the hash of its text.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import {
  type AddressUpdate,
  AddressUpdateSchema,
} from "../../proto/gen/batuta/controller_state_pb.ts";
import type { ClusterMachineConfigStatusSpec as Status } from "../../proto/gen/omni/specs_pb.ts";
import { addressesInText, withAddresses } from "../../talos/config/generate/worker_endpoint.ts";

/** Many controllers hash a configuration at each reconcile. */
const HASHES = new WeakMap<Uint8Array, { readonly key: string; readonly sha256: string }>();
const LISTED = new WeakMap<Status, readonly string[] | undefined>();

/** The hash of an exact text, as a machine's session reports it. */
export function hashText(text: string | Uint8Array): string {
  return createHash("sha256").update(text).digest("hex");
}

/** The hash that `status` has once this configuration is applied. */
export function hashConfig(config: Uint8Array, status: Status | undefined): string {
  const addresses = status && hashedAddressesOf(status);
  const [key, known] = [String(addresses), HASHES.get(config)];
  if (known?.key === key) return known.sha256;
  const sha256 = hashText(
    addresses ? withAddresses(new TextDecoder().decode(config), addresses) : config,
  );
  HASHES.set(config, { key, sha256 });
  return sha256;
}

/** Whether the server has applied this configuration last, even if another tool has changed it since. */
export function wasAppliedLast(config: Uint8Array, status: Status): boolean {
  const { drift, clusterMachineConfigSha256: sha256 } = status;
  if (drift === undefined) return hashConfig(config, status) === sha256;
  return wasAppliedLast(config, {
    ...status,
    drift: undefined,
    clusterMachineConfigSha256: drift.appliedSha256,
    redactedCurrentMachineConfig: drift.applied,
  });
}

/** The record of the applied configuration. An adoption or a restore may have replaced that. */
export function findAddressUpdate(status: Status): AddressUpdate | undefined {
  const { addressUpdate, clusterMachineConfigSha256 } = status;
  return addressUpdate?.configSha256 === clusterMachineConfigSha256 ? addressUpdate : undefined;
}

/** The hash of the exact text of the applied configuration. */
export function appliedTextSha256(status: Status): string {
  return findAddressUpdate(status)?.textSha256 ?? status.clusterMachineConfigSha256;
}

/** The next record of a worker. It keeps the addresses with which the worker's configurations are hashed. */
export function nextAddressUpdate(
  status: Status,
  fields: Partial<Pick<AddressUpdate, "configSha256" | "textSha256" | "sendingSha256" | "time">>,
): AddressUpdate {
  return create(AddressUpdateSchema, {
    configSha256: status.clusterMachineConfigSha256,
    hashedAddresses: [...hashedAddressesOf(status) ?? []],
    textSha256: appliedTextSha256(status),
    time: status.addressUpdate?.time,
    ...fields,
  });
}

function hashedAddressesOf(status: Status): readonly string[] | undefined {
  const { drift, clusterMachineConfigSha256, redactedCurrentMachineConfig } = status;
  // Drift that is about to be undone may consist of nothing but other addresses.
  if (drift?.sha256 === clusterMachineConfigSha256) return undefined;
  const update = findAddressUpdate(status);
  if (update !== undefined) return update.hashedAddresses;
  if (!LISTED.has(status)) {
    LISTED.set(status, addressesInText(drift?.applied ?? redactedCurrentMachineConfig));
  }
  return LISTED.get(status);
}
