// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the KMS, and refuses a configuration that would lock the disks of clusters. @module */

import type { AuditLog } from "../../access/audit/log.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { KMS_ENDPOINT, KMS_PORT } from "../../lib/base/tunnel.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { decodeText } from "../../lib/base/text_encoding.ts";
import {
  KMS_STATUS_ID,
  KMSStatus,
  UNTRUSTED_WHILE_LOCKED,
} from "../../resources/encryption/kms.ts";
import { type ClusterKey, parseRecoveryKeys } from "../../resources/encryption/sealed_key.ts";
import { clustersNeedingKms } from "../machine_services/kms/dependents.ts";
import { ensureRootKey } from "../machine_services/kms/keys.ts";
import { createKmsService } from "../machine_services/kms/service.ts";
import { isTrustedWhileLocked } from "../machine_services/kms/trust.ts";
import { type Context, untilStored } from "./context.ts";
import type { MachineChannel } from "./machine_channel.ts";
import { serveRpcInTunnel } from "./tunnel_services.ts";
import { joinsInPlaintext } from "../../resources/link/join_transport.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { WITHOUT_JOIN_CA } from "../../talos/config/join_ca.ts";

/**
 * Serves the KMS inside the tunnel, if it is enabled.
 *
 * @throws CodedError `failedPrecondition` if encrypted machines could not reach it. They would keep
 *   running, so the mistake would otherwise show only at their next boot.
 */
export async function startKms(
  context: Context,
  state: StateCore,
  { tunnel, quarantine }: MachineChannel,
  audit: AuditLog | undefined,
): Promise<void> {
  const { config, log, clock } = context;
  const { enabled, assumeInstallerJoins, recoveryKeyFiles } = config.kms;
  if (!enabled) {
    return refuseLockout(clustersNeedingKms(state, "anyVolume"), "kms.enabled is not true");
  }
  const problem = config.wireguard.enabled
    ? ""
    : "wireguard.enabled is false, and the KMS runs inside the tunnel";
  if (problem !== "") {
    refuseLockout(clustersNeedingKms(state, "anyVolume"), problem);
    log.warn("clusters cannot use disk encryption", { reason: problem });
  }
  const needsPlaintextJoin = !isTrustedWhileLocked(config);
  if (needsPlaintextJoin) {
    // Once STATE is unlocked, a machine trusts the private CA in its configuration.
    const clusters = clustersNeedingKms(state, "STATE")
      .filter((id) => !joinsInPlaintext(peekResource(state, Cluster, id)));
    refuseLockout(clusters, `${UNTRUSTED_WHILE_LOCKED}; ${WITHOUT_JOIN_CA}`);
  }
  await untilStored(context, state, () => ensureRootKey(state));
  await putResource(state, KMSStatus, {
    id: KMS_STATUS_ID,
    spec: { endpoint: KMS_ENDPOINT, problem, assumeInstallerJoins, needsPlaintextJoin },
  });
  if (!config.wireguard.enabled) return;
  const service = createKmsService({
    state,
    clock: systemClock,
    recoveryKeys: (await Promise.all(recoveryKeyFiles.map(readRecoveryKeys))).flat(),
    quarantinedMachineAt: quarantine.machineAt,
    audit: (address, action) =>
      audit?.write({
        ...action,
        timeMs: clock.nowMs(),
        principal: undefined,
        address,
        userAgent: "",
      }),
  });
  await serveRpcInTunnel(context, tunnel.net, KMS_PORT, { services: [service] });
}

function refuseLockout(clusters: readonly string[], problem: string): void {
  const names = clusters.map((cluster) => `"${cluster}"`);
  if (names.length === 0) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot start: the machines of cluster ${names.join(", ")} could not unlock their disks at ` +
      `their next boot, because ${problem}`,
  );
}

/** Errors name the file by its position, because the setting may hold a key by mistake. */
async function readRecoveryKeys(path: string, index: number): Promise<ClusterKey[]> {
  const name = `kms.recoveryKeyFiles[${index}]`;
  const bytes = await Deno.readFile(path).catch((error) => {
    const reason = error instanceof Deno.errors.NotFound ? "does not exist" : "is not readable";
    throw new CodedError("notFound", `Cannot read recovery keys: the file of ${name} ${reason}`);
  });
  return parseRecoveryKeys(decodeText(bytes, name), name);
}
