// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks certificates and keys in PEM. @module */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { addProblem, type Checks, pick, pickText, pickTexts, quote } from "./checks.ts";
import type { Fields } from "../schema/decode.ts";
import { decodePem, encodePem, KEY_LABELS, type PemBlock, toTlsKeyPem } from "../secrets/pem.ts";

/** The PEM blocks in a text; empty if it is not PEM. */
function blocksOf(pem: string): readonly PemBlock[] {
  try {
    return decodePem(pem);
  } catch {
    return [];
  }
}

function isReadable(read: () => unknown): boolean {
  try {
    read();
    return true;
  } catch {
    return false;
  }
}

/** Whether one block of a text is a certificate that can be read. */
export function hasCertificate(pem: string): boolean {
  return blocksOf(pem).some(({ label, der }) =>
    label === "CERTIFICATE" && isReadable(() => new X509Certificate(encodePem(label, der)))
  );
}

/** Why a text is not made of PEM blocks for certificates, or `undefined`. */
function certificateProblem(pem: string): string | undefined {
  const blocks = blocksOf(pem);
  if (blocks.length === 0) return "no PEM blocks found";
  const other = blocks.find(({ label }) => label !== "CERTIFICATE");
  return other &&
    `unexpected PEM block type ${quote(other.label)}, expected one of ["CERTIFICATE"]`;
}

/** Why Talos cannot load a private key, or `undefined`. */
export function privateKeyProblem(pem: string): string | undefined {
  const [block] = blocksOf(pem);
  if (block === undefined) return "failed to parse PEM block";
  const { label, der } = block;
  if (!Object.values<string>(KEY_LABELS).includes(label)) {
    return `unsupported key type ${quote(label)}`;
  }
  // PKCS #8 may hold a type of key that only Talos can read, such as ML-DSA.
  const isKey = label === KEY_LABELS.pkcs8 ||
    isReadable(() => createPrivateKey(toTlsKeyPem(encodePem(label, der))));
  return isKey ? undefined : "failed to parse the key";
}

/** Why a certificate and its key are not PEM, or `undefined`. */
export function pemPairProblem(pair: unknown): string | undefined {
  const cert = pickText(pair, "cert");
  const key = pickText(pair, "key");
  if (cert === "") return "certificate is required";
  if (key === "") return "key is required";
  const problem = certificateProblem(cert);
  if (problem !== undefined) return `certificate: ${problem}`;
  return blocksOf(key).length === 0 ? "key: no PEM blocks found" : undefined;
}

function loadingProblem(pair: unknown): string | undefined {
  if (!hasCertificate(pickText(pair, "cert"))) return "certificate is invalid";
  const problem = privateKeyProblem(pickText(pair, "key"));
  return problem && `key is invalid: ${problem}`;
}

/** Checks the `issuingCA` and `acceptedCAs` of a document. */
export function checkAuthority(checks: Checks, value: Fields): void {
  const issuing = pick(value, "issuingCA");
  if (issuing !== undefined) {
    const problem = pemPairProblem(issuing) ?? loadingProblem(issuing);
    addProblem(checks, problem, "issuingCA", "issuing CA: ");
  }
  for (const [i, authority] of pickTexts(value, "acceptedCAs").entries()) {
    addProblem(checks, certificateProblem(authority), `acceptedCAs[${i}]`, `accepted CA #${i}: `);
  }
}
