// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The built-in CA of the join port, and the certificate that it issues at each start.
 *
 * The CA is in boot media and installed images, so it can never change. Unlike the API's CA, it is
 * therefore stored in the state, which a standby and a restored server have too. Neither certificate
 * expires or starts in the future, because a machine may join with any time on its clock.
 *
 * @module
 */

import { isIP } from "node:net";
import { listResources, type StateView } from "../../lib/cosi/typed.ts";
import { Config as ServerIdentity } from "../../resources/link/join_config.ts";
import {
  type CertificateAndKey,
  createCa,
  issueCertificate,
} from "../../talos/config/secrets/pki.ts";

const LIFETIME_MS = Date.UTC(2200, 0);

/** The stored CA; `undefined` if no join URL has needed one yet. */
export function findJoinCa(state: StateView): CertificateAndKey | undefined {
  const { joinCa: crt = "", joinCaKey: key = "" } = listResources(state, ServerIdentity)[0]?.spec ??
    {};
  return crt === "" ? undefined : { crt, key };
}

/** Generates a CA. */
export function createJoinCa(): Promise<CertificateAndKey> {
  const organization = `Batuta join ${crypto.randomUUID().slice(0, 8)}`;
  return createCa({ kind: "ecdsa-p256", organization, nowMs: 0, lifetimeMs: LIFETIME_MS });
}

/** Issues a certificate for the hosts of the join URLs. Its key is never stored. */
export function issueJoinCertificate(
  ca: CertificateAndKey,
  hosts: readonly string[],
): Promise<CertificateAndKey> {
  return issueCertificate(ca, {
    commonName: "Batuta join port",
    dnsNames: hosts.filter((host) => isIP(host) === 0).map((host) => host.replace(/\.$/, "")),
    ipAddresses: hosts.filter((host) => isIP(host) !== 0),
    usages: ["digitalSignature"],
    extendedUsages: ["serverAuth"],
    notBeforeMs: 0,
    lifetimeMs: LIFETIME_MS,
  });
}
