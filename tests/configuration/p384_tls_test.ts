// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// Mutual TLS under a P-384 CA, with the certificates that each version of Talos issues from it.

import "reflect-metadata";
import * as x509 from "@peculiar/x509";
import { deepStrictEqual } from "node:assert/strict";
import { dialTcp, listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient, wrapTlsServer } from "../../lib/rpc/stream/tls.ts";
import {
  generateKey,
  keyFromPem,
  type KeyKind,
  keyToPem,
} from "../../talos/config/secrets/keys.ts";
import {
  type CertificateAndKey,
  createCa,
  issueCertificate,
} from "../../talos/config/secrets/pki.ts";

interface Identity {
  readonly cert: string;
  readonly key: string;
}

async function issue(ca: CertificateAndKey, kind: KeyKind, hash: string): Promise<Identity> {
  const key = await generateKey(kind);
  const certificate = await x509.X509CertificateGenerator.create({
    subject: "CN=node",
    issuer: "O=talos",
    signingAlgorithm: { name: "ECDSA", hash },
    signingKey: (await keyFromPem(ca.key)).privateKey,
    publicKey: key.publicKey,
    extensions: [new x509.SubjectAlternativeNameExtension([{ type: "dns", value: "node" }])],
  });
  return { cert: certificate.toString("pem"), key: await keyToPem(key) };
}

/** Whether the server and the client accept each other. */
async function shakeHands(ca: string, identity: Identity): Promise<boolean[]> {
  using cleanup = new DisposableStack();
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  cleanup.defer(() => listener.close());
  const client = await dialTcp({ hostname: "127.0.0.1", port: listener.port });
  const { value: { stream } } = await listener[Symbol.asyncIterator]().next();
  const sides = await Promise.allSettled([
    wrapTlsServer(stream, { ...identity, ca, requestClientCert: "require" }),
    wrapTlsClient(client, { ...identity, ca, serverName: "node" }),
  ]);
  for (const side of sides) if (side.status === "fulfilled") side.value.close();
  return sides.map(({ status }) => status === "fulfilled");
}

Deno.test("peers of a P-384 CA accept each other, and no certificate of another CA", async () => {
  const create = () => createCa({ kind: "ecdsa-p384", organization: "talos", nowMs: Date.now() });
  const [ca, other] = [await create(), await create()];
  // Talos 1.15, Talos 1.14, and a worker that asked before the CA was rotated.
  const leaves = [["ecdsa-p384", "SHA-384"], ["ecdsa-p256", "SHA-256"], [
    "ed25519",
    "SHA-384",
  ]] as const;
  for (const [kind, hash] of leaves) {
    deepStrictEqual(await shakeHands(ca.crt, await issue(ca, kind, hash)), [true, true], kind);
    deepStrictEqual(await shakeHands(ca.crt, await issue(other, kind, hash)), [false, false], kind);
  }
});

Deno.test("during a rotation to P-384, peers accept the certificates of both CAs", async () => {
  const create = (kind: KeyKind) => createCa({ kind, organization: "talos", nowMs: Date.now() });
  const next = await create("ecdsa-p384");
  for (const kind of ["ecdsa-p256", "ed25519"] as const) {
    const old = await create(kind);
    for (const [name, issuer] of Object.entries({ old, next })) {
      const { crt: cert, key } = await issueCertificate(issuer, {
        commonName: "node",
        dnsNames: ["node"],
        usages: ["digitalSignature"],
        extendedUsages: ["serverAuth", "clientAuth"],
        notBeforeMs: Date.now(),
        lifetimeMs: 3_600_000,
      });
      for (const trusted of [old.crt + next.crt, next.crt + old.crt]) {
        deepStrictEqual(await shakeHands(trusted, { cert, key }), [true, true], `${kind}, ${name}`);
      }
    }
  }
});
