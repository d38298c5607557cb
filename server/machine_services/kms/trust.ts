// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a machine without a configuration trusts the server's SideroLink API. Until it has
 * unlocked STATE, Talos knows only the public root CAs of its image.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import { rootCertificates } from "node:tls";
import { readKeyFile } from "../../../lib/base/text_file.ts";
import { isSignedBy, parseCaBundle } from "../../../lib/rpc/stream/client_certificate.ts";
import { joinCertificateOf } from "../../config/api_url.ts";
import type { Config } from "../../config/parse_config.ts";

/** The production directories of public ACME CAs. */
const PUBLIC_ACME_HOSTS = [
  "acme-v02.api.letsencrypt.org",
  "acme.zerossl.com",
  "dv.acme-v02.api.pki.goog",
];

/** Whether a machine with locked disks can join at the advertised URL. */
export function isTrustedWhileLocked(
  config: Config,
  roots: readonly string[] = rootCertificates,
): boolean {
  const { machineApiAdvertisedUrl, kms, acme, siderolink: { tls: { certificate } } } = config;
  if (machineApiAdvertisedUrl.scheme !== "https" || kms.assumeTrustedCertificate) return true;
  return joinCertificateOf(config) === "acme"
    ? PUBLIC_ACME_HOSTS.includes(new URL(acme.directoryUrl).hostname)
    : certificate !== undefined && chainsTo(roots, readKeyFile(certificate));
}

function chainsTo(roots: readonly string[], pem: string): boolean {
  const [leaf, ...intermediates] = parseCaBundle(pem);
  const authorities = roots.map((root) => new X509Certificate(root));
  const unused = new Set(intermediates);
  for (let current = leaf; current !== undefined;) {
    const issued = current;
    const isIssuer = (issuer: X509Certificate): boolean => isSignedBy(issued, issuer);
    if (authorities.some(isIssuer)) return true;
    current = [...unused].find(isIssuer);
    if (current !== undefined) unused.delete(current);
  }
  return false;
}
