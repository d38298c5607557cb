// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks a machine whether it belongs to a cluster, and in which role. @module */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { type ConfigFacts, configFacts, parseDocuments } from "./config/documents.ts";
import { CodedError } from "../lib/base/errors.ts";
import { decodePem, toTlsKeyPem } from "./config/secrets/pem.ts";

/** The place of a configured machine in the cluster of the credentials. */
export interface ClusterMembership {
  readonly isControlPlane: boolean;
  /** 0 unless its etcd answers. */
  readonly etcdMemberId: bigint;
}

/**
 * The role in a running configuration; `undefined` in maintenance mode. A member is later sent the
 * secrets of its role, so it must prove that it has them: a worker by its certificate, and a control
 * plane also by the key of the CA.
 *
 * @param verifiedCa The CAs that have verified the machine's certificate; absent if none has.
 */
export function proveRole(
  config: string,
  verifiedCa: string | undefined,
): ConfigFacts["machineType"] {
  const { machineType, osCa } = configFacts(parseDocuments(config));
  if (machineType === undefined) return undefined;
  if (verifiedCa === undefined) {
    throw new CodedError(
      "unavailable",
      "The machine has a configuration, but no certificate of a cluster yet",
    );
  }
  if (machineType === "worker" || isKeyOf(verifiedCa, osCa?.key)) return machineType;
  throw new CodedError(
    "unauthenticated",
    "The machine is configured as a control plane, but lacks the key of the cluster's Talos CA",
  );
}

function isKeyOf(certificates: string, key: string | undefined): boolean {
  if (key === undefined) return false;
  const privateKey = createPrivateKey(toTlsKeyPem(key));
  return decodePem(certificates).some(({ der }) =>
    new X509Certificate(der).checkPrivateKey(privateKey)
  );
}
