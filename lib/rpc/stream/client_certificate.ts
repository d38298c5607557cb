// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Verifies that a TLS client certificate was issued by a trusted CA.
 *
 * The runtime's TLS requests the certificate but does not verify its issuer.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** Reads any number of certificates in PEM. Throws an error for one that is damaged. */
export function parseCaBundle(pem: string): X509Certificate[] {
  return (pem.match(CERTIFICATE) ?? []).map((one) => new X509Certificate(one));
}

/** Whether a text has PEM certificates, at most 256 KiB, and no key that showing it would leak. */
export function isPublicCaBundle(pem: string): boolean {
  try {
    return pem.length <= 256 * 1024 && !pem.includes("PRIVATE KEY") &&
      parseCaBundle(pem).length > 0;
  } catch {
    return false;
  }
}

/**
 * Whether a certificate was signed by one of the CAs and is valid now. A matching issuer name is
 * not enough, because anyone can choose it.
 *
 * @param authorities The CA certificates, in PEM format.
 */
export function isIssuedBy(
  certificate: X509Certificate,
  authorities: string,
  nowMs: number,
): boolean {
  if (nowMs < Date.parse(certificate.validFrom) || nowMs > Date.parse(certificate.validTo)) {
    return false;
  }
  return parseCaBundle(authorities).some((authority) => isSignedBy(certificate, authority));
}

/** Whether a certificate names this CA as its issuer, and has its signature. */
export function isSignedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  try {
    return certificate.issuer === authority.subject && certificate.verify(authority.publicKey);
  } catch {
    // The runtime throws if the CA's key is on another curve than the signature.
    return false;
  }
}
