// SPDX-License-Identifier: AGPL-3.0-or-later

/** Refuses the secrets of a cluster that the server could not manage. @module */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Bundle } from "./bundle.ts";
import { toTlsKeyPem } from "./pem.ts";
import { caKindOf, type CertificateAndKey } from "./pki.ts";

/**
 * Checks the CAs with which the server issues its own client certificates.
 *
 * @throws CodedError `invalidArgument` if it cannot sign with one of them.
 */
export function checkSigningCas({ certs }: Bundle): void {
  const authorities = { Talos: certs.os, Kubernetes: certs.k8s, etcd: certs.etcd };
  for (const [name, pair] of Object.entries(authorities)) {
    caKindOf(pair.crt, `the ${name} CA`);
    if (isPair(pair)) continue;
    throw new CodedError(
      "invalidArgument",
      `Cannot use the ${name} CA: its key does not belong to its certificate`,
    );
  }
}

function isPair({ crt, key }: CertificateAndKey): boolean {
  try {
    return new X509Certificate(crt).checkPrivateKey(createPrivateKey(toTlsKeyPem(key)));
  } catch {
    return false;
  }
}
