// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates and renews the API's TLS certificate with a built-in CA, when no certificate is
 * configured.
 *
 * Both are stored in files, because the port opens before the state. Clients trust the CA, so the
 * certificate can be renewed or get new host names without client changes. The CA is never replaced
 * automatically.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { CodedError } from "../../lib/base/errors.ts";
import { makePrivateDirectory } from "../../lib/base/private_directory.ts";
import {
  CA_LIFETIME_MS,
  type CertificateAndKey,
  createCa,
  issueCertificate,
} from "../../talos/config/secrets/pki.ts";
import { unlessDiskRefuses } from "../../lib/base/disk.ts";
import { writeAtomicallySync } from "../../lib/base/atomic_write.ts";

const DAY_MS = 86_400_000;
// Browsers refuse certificates that live much longer.
const LIFETIME_MS = 365 * DAY_MS;

/** The paths of the certificate and key files, and the CA certificate that clients trust. */
export interface OwnCertificate {
  readonly certificate: string;
  readonly key: string;
  readonly caPem: string;
}

/**
 * Creates the CA if it is missing, and ensures a certificate that covers all hosts for at least
 * half a year.
 */
export async function ensureOwnCertificate(
  directory: string,
  hosts: readonly string[],
  nowMs: number,
  caValidity = { nowMs, lifetimeMs: CA_LIFETIME_MS },
): Promise<OwnCertificate> {
  const server = join(directory, "server");
  // The clock of a client may be behind.
  const notBeforeMs = nowMs - DAY_MS;
  try {
    await makePrivateDirectory(directory).catch(unlessDiskRefuses);
    const ca = await openCa(join(directory, "ca"), caValidity);
    // An unreadable certificate is reissued, like a missing one.
    const present = await readPair(server).catch(() => undefined);
    if (present === undefined || !isGood(present, ca, hosts, nowMs)) {
      const issued = await issueCertificate(ca, {
        commonName: "Batuta API",
        dnsNames: hosts.filter((host) => isIP(host) === 0),
        ipAddresses: hosts.filter((host) => isIP(host) !== 0),
        usages: ["digitalSignature"],
        extendedUsages: ["serverAuth"],
        notBeforeMs,
        lifetimeMs: LIFETIME_MS,
      });
      await Promise.try(writePair, server, issued).catch((error) => {
        // A renewal is due half a year early, so it can wait for the disk.
        if (present === undefined || !isGood(present, ca, hosts, nowMs, 0)) throw error;
        unlessDiskRefuses(error);
      });
    }
    return { certificate: `${server}.pem`, key: `${server}.key`, caPem: ca.crt };
  } catch (cause) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot read or write the built-in TLS certificate in "${directory}"; restore ca.pem and ca.key ` +
        "there, or set another api.directory, or set api.tls.certificate",
      { cause },
    );
  }
}

async function openCa(
  stem: string,
  { nowMs, lifetimeMs }: { nowMs: number; lifetimeMs: number },
): Promise<CertificateAndKey> {
  if (existsSync(`${stem}.pem`)) return await readPair(stem);
  // Browsers distinguish the CAs of different servers by name.
  const organization = `Batuta ${crypto.randomUUID().slice(0, 8)}`;
  const ca = await createCa({
    kind: "ecdsa-p256",
    organization,
    nowMs: nowMs - DAY_MS,
    lifetimeMs,
  });
  writePair(stem, ca);
  return ca;
}

function isGood(
  { crt }: CertificateAndKey,
  ca: CertificateAndKey,
  hosts: readonly string[],
  nowMs: number,
  leftMs = LIFETIME_MS / 2,
): boolean {
  const leaf = new X509Certificate(crt);
  return leaf.verify(new X509Certificate(ca.crt).publicKey) &&
    Date.parse(leaf.validFrom) <= nowMs && Date.parse(leaf.validTo) - nowMs > leftMs &&
    hosts.every((host) => isIP(host) === 0 ? leaf.checkHost(host) : leaf.checkIP(host));
}

async function readPair(stem: string): Promise<CertificateAndKey> {
  const crt = await Deno.readTextFile(`${stem}.pem`);
  const key = await Deno.readTextFile(`${stem}.key`);
  if (new X509Certificate(crt).checkPrivateKey(createPrivateKey(key))) return { crt, key };
  throw new CodedError(
    "dataLoss",
    `"${stem}.key" does not belong to "${stem}.pem": the TLS private key does not match the certificate`,
  );
}

/** Writes the key first, so that the certificate file implies a complete pair. */
function writePair(stem: string, { crt, key }: CertificateAndKey): void {
  writeAtomicallySync([[`${stem}.key`, key], [`${stem}.pem`, crt]]);
}
