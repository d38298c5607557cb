// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The KMS that seals and unseals the disk keys of machines.
 *
 * The protocol has no credentials, so the service runs only inside the tunnel, where WireGuard
 * authenticates the caller's address. A machine can unseal only the keys that were sealed for its
 * own ID, which new hardware does not change. It need not be a cluster member: the state may be older than its membership.
 * Only a release ends that (`server/join/released_disks.ts`).
 *
 * @module
 */

import type { AuditAction } from "../../../access/audit/event.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { createRateLimit } from "../../../lib/base/rate_limit.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
} from "../../../lib/cosi/typed.ts";
import { KMSService, type Request } from "../../../proto/gen/kms/kms_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { KMSRefusal } from "../../../resources/encryption/kms.ts";
import {
  type ClusterKey,
  MAX_DISK_KEY_BYTES,
  readHeader,
  seal,
  unseal,
} from "../../../resources/encryption/sealed_key.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { hardwareUuidOf } from "../../../resources/link/identity.ts";
import { hasRevokedKey, Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { implementService, type Service } from "../../../lib/rpc/grpc/service.ts";
import { machineAt } from "../../join/machine_at.ts";
import { hasReadmission } from "../../join/registered_machine.ts";
import { isRevoked } from "../../join/revocations.ts";
import { deletedClusterOf, findClusterKey, keyIdOf } from "./keys.ts";
import { exemptKey, forgetRelease, releasedFrom } from "../../join/released_disks.ts";

export interface KmsOptions {
  readonly state: StateCore;
  readonly clock: Clock;
  /** The keys of `kms.recoveryKeyFiles`. */
  readonly recoveryKeys: readonly ClusterKey[];
  /** The UUID that the quarantined machine with this address claims. */
  readonly quarantinedMachineAt: (address: string) => string | undefined;
  /** Records an event in the audit log, with the caller's tunnel address. */
  readonly audit: (address: string, action: AuditAction) => void;
}

/** A machine makes one call per volume and boot, and repeats a failed call every 30 seconds. */
const RATE = { burst: 256, perSecond: 0.2, sources: 100_000 } as const;

/** The machine that calls. */
interface CallingMachine {
  readonly id: string;
  readonly isQuarantined: boolean;
  readonly cluster: string | undefined;
}

/** The reply, or the reason for a refusal. */
type Outcome = { readonly data: Uint8Array; readonly keyId: string } | { readonly refusal: string };

type Operation = (machine: CallingMachine, data: Uint8Array, options: KmsOptions) => Outcome;

/** Creates the service. */
export function createKmsService(options: KmsOptions): Service {
  const { state, clock, audit } = options;
  const mayCall = createRateLimit({ ...RATE, clock });
  const handle = (verb: string, run: Operation) => async (request: Request, call: Caller) => {
    const { remoteAddress, path } = call;
    const machine = identify(remoteAddress, options);
    const about = {
      resourceType: Machine.type,
      resourceId: machine?.id,
      cluster: machine?.cluster,
    };
    const refuse = (code: "permissionDenied" | "resourceExhausted", reason: string) => {
      const refusal = { full_method_name: path, reason };
      audit(remoteAddress, { ...about, type: "refusal", details: { refusal } });
      return new CodedError(code, `Cannot ${verb} the disk key: ${reason}`);
    };
    if (!mayCall(remoteAddress)) throw refuse("resourceExhausted", "too many calls; try later");
    if (machine === undefined) {
      throw refuse("permissionDenied", "the caller's address belongs to no admitted machine");
    }
    const refusal = findRefusal(machine, request, options);
    const outcome = refusal === undefined ? run(machine, request.data, options) : { refusal };
    // A quarantined caller may be an impostor, and must not change the real machine's status.
    if (!machine.isQuarantined) await showOutcome(state, machine.id, outcome);
    if ("refusal" in outcome) throw refuse("permissionDenied", outcome.refusal);
    if (!machine.isQuarantined) {
      await (hasReadmission(state, machine.id, clock.nowMs())
        ? forgetRelease(state, machine.id)
        : exemptKey(state, machine.id, outcome.keyId)).catch(ignoreCoded);
    }
    const access = { full_method_name: path, key_id: outcome.keyId };
    const details = { management_access: access };
    audit(remoteAddress, { ...about, type: "management_access", details });
    return { data: outcome.data };
  };
  return implementService(KMSService, {
    seal: handle("seal", sealKey),
    unseal: handle("unseal", unsealKey),
  });
}

function identify(
  address: string,
  { state, quarantinedMachineAt }: KmsOptions,
): CallingMachine | undefined {
  const admitted = machineAt(state, address);
  const id = admitted ?? quarantinedMachineAt(address);
  if (id === undefined) return undefined;
  const cluster = peekResource(state, ClusterMachine, id)?.metadata.labels[LABEL_CLUSTER];
  return { id, isQuarantined: admitted === undefined, cluster };
}

function findRefusal(
  { id, isQuarantined }: CallingMachine,
  { nodeUuid }: Request,
  { state, clock }: KmsOptions,
): string | undefined {
  const link = peekResource(state, Link, id);
  // The WireGuard peer of a revoked machine is removed only a moment after the revocation.
  if (isRevoked(state, id) || !isQuarantined && (link === undefined || hasRevokedKey(link))) {
    return "the machine is revoked or removed";
  }
  // A locked machine has no Talos API, so the quarantine can identify it only after it is unlocked.
  if (isQuarantined && !hasReadmission(state, id, clock.nowMs())) {
    return `the machine has not proved its identity; run "${sh`batuta ctl machine readmit ${id}`}"`;
  }
  const named = parseMachineId(nodeUuid);
  const isOwn = named === id || link !== undefined && named === hardwareUuidOf(link.metadata);
  return isOwn ? undefined : `the call does not name its machine, ${id}`;
}

const sealKey: Operation = ({ id, isQuarantined, cluster }, data, { state }) => {
  if (data.length === 0 || data.length > MAX_DISK_KEY_BYTES) {
    return { refusal: `a disk key has 1 to ${MAX_DISK_KEY_BYTES} bytes, not ${data.length}` };
  }
  // The state shows only committed writes, so both the root key and the key ID are durable.
  const keyId = cluster === undefined || isQuarantined ? undefined : keyIdOf(state, cluster);
  const key = keyId === undefined ? undefined : findClusterKey(state, keyId);
  if (key === undefined) return { refusal: "the machine belongs to no cluster" };
  return { data: seal(key, id, data), keyId: key.id };
};

const unsealKey: Operation = ({ id, cluster }, sealed, { state, clock, recoveryKeys }) => {
  const header = readHeader(sealed);
  if (header === undefined) return { refusal: "the disk was not sealed by a Batuta server" };
  const { keyId, machineId } = header;
  if (machineId !== id) {
    return {
      refusal: `the disk was sealed for machine ${machineId}; put it back, or read it with ` +
        '"batuta ctl disk passphrase"',
    };
  }
  const isMember = cluster !== undefined && keyIdOf(state, cluster) === keyId;
  const former = isMember ? undefined : releasedFrom(state, id, keyId);
  if (former !== undefined && !hasReadmission(state, id, clock.nowMs())) {
    return {
      refusal:
        `the machine was released from cluster "${former}"; erase its disk, or let it start ` +
        `with that cluster's configuration: run "${sh`batuta ctl machine readmit ${id} --boot-from-disk`}"`,
    };
  }
  const own = findClusterKey(state, keyId);
  const data = unseal(own === undefined ? recoveryKeys : [own, ...recoveryKeys], sealed);
  if (data !== undefined) return { data, keyId };
  const deleted = deletedClusterOf(state, keyId);
  const cause = deleted === undefined
    ? `key ${keyId} belongs to another server, or the LUKS header is damaged`
    : `key ${keyId} was deleted with cluster "${deleted}"`;
  return { refusal: `${cause}; add the recovery key to kms.recoveryKeyFiles` };
};

/** Publishes a refusal, or removes the last one. */
async function showOutcome(state: StateCore, id: string, outcome: Outcome): Promise<void> {
  const bootOf = (machine: string) => peekResource(state, Link, machine)?.spec.nodePublicKey ?? "";
  try {
    if (!("refusal" in outcome)) {
      if (peekResource(state, KMSRefusal, id)) await removeResource(state, KMSRefusal, id);
      return;
    }
    const isNew = peekResource(state, KMSRefusal, id) === undefined;
    for (const { metadata, spec } of isNew ? listResources(state, KMSRefusal) : []) {
      if (spec.boot !== bootOf(metadata.id)) await removeResource(state, KMSRefusal, metadata.id);
    }
    const spec = { reason: outcome.refusal, boot: bootOf(id) };
    await putResource(state, KMSRefusal, { id, spec });
  } catch (error) {
    ignoreCoded(error);
  }
}

/** A failed write must not keep a disk locked. */
function ignoreCoded(error: unknown): void {
  if (codeOf(error) === undefined) throw error;
}
