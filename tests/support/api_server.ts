// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a real kube-apiserver on loopback. @module */

import { generateKeyPairSync } from "node:crypto";
import { issueApiServerCertificate } from "../../talos/config/secrets/certificates.ts";
import type { CertificateAndKey } from "../../talos/config/secrets/pki.ts";
import { freeTcpPort } from "./ports.ts";

/** How service account tokens are signed and verified. */
export interface TokenSettings {
  /** A private key, PEM. */
  readonly key?: string;
  readonly issuer?: string;
  readonly audience?: string;
}

function newKey(): string {
  return generateKeyPairSync("ec", {
    namedCurve: "P-256",
    // kube-apiserver derives the public key from an EC key only in this format.
    privateKeyEncoding: { type: "sec1", format: "pem" },
    publicKeyEncoding: { type: "spki", format: "pem" },
  }).privateKey;
}

/** Starts an API server with anonymous authentication disabled, as Talos does. */
export async function startApiServer(
  directory: string,
  etcd: string,
  authority: CertificateAndKey,
  { key = newKey(), issuer = "https://kubernetes.default", audience = issuer }: TokenSettings = {},
): Promise<{ readonly child: Deno.ChildProcess; readonly port: number }> {
  const certificate = await issueApiServerCertificate(authority, {
    nowMs: Date.now(),
    dnsNames: ["kubernetes"],
    ipAddresses: ["127.0.0.1"],
  });
  const files = {
    "ca.crt": authority.crt,
    "server.crt": certificate.crt,
    "server.key": certificate.key,
    "accounts.key": key,
  };
  for (const [name, text] of Object.entries(files)) {
    await Deno.writeTextFile(`${directory}/${name}`, text);
  }
  const port = freeTcpPort();
  const child = new Deno.Command("kube-apiserver", {
    args: [
      `--etcd-servers=${etcd}`,
      `--secure-port=${port}`,
      "--bind-address=127.0.0.1",
      `--cert-dir=${directory}`,
      `--client-ca-file=${directory}/ca.crt`,
      `--tls-cert-file=${directory}/server.crt`,
      `--tls-private-key-file=${directory}/server.key`,
      `--service-account-key-file=${directory}/accounts.key`,
      `--service-account-signing-key-file=${directory}/accounts.key`,
      `--service-account-issuer=${issuer}`,
      `--api-audiences=${audience}`,
      "--authorization-mode=Node,RBAC",
      "--anonymous-auth=false",
      "--disable-admission-plugins=ServiceAccount",
    ],
    stdin: "null",
    stdout: "null",
    stderr: "null",
  }).spawn();
  return { child, port };
}
