// SPDX-License-Identifier: AGPL-3.0-or-later

import "reflect-metadata";
import * as x509 from "@peculiar/x509";
import assert from "node:assert/strict";
import { parseContract } from "../contract.ts";
import { generateConfig } from "../generate/generate.ts";
import { planAdoption } from "../adoption/plan.ts";
import { JOIN, machinesOf } from "../adoption/testing.ts";
import { type Bundle, generateBundle } from "./bundle.ts";
import { issueTalosClientCertificate } from "./certificates.ts";
import { encodePem } from "./pem.ts";
import { type CertificateAndKey, createCa } from "./pki.ts";
import { checkSigningCas } from "./signing_cas.ts";

const BUNDLE = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });

function withCas(certs: Partial<Bundle["certs"]>): Bundle {
  return { ...BUNDLE, certs: { ...BUNDLE.certs, ...certs } };
}

async function createPostQuantumCa(): Promise<CertificateAndKey> {
  const signingAlgorithm = { name: "ML-DSA-65" };
  const keys = await crypto.subtle.generateKey(signingAlgorithm, true, ["sign", "verify"]);
  assert.ok("privateKey" in keys);
  const crt = await x509.X509CertificateGenerator.createSelfSigned({ keys, signingAlgorithm });
  const key = new Uint8Array(await crypto.subtle.exportKey("pkcs8", keys.privateKey));
  return { crt: crt.toString("pem"), key: encodePem("PRIVATE KEY", key) };
}

Deno.test("checkSigningCas() accepts each supported kind, but not another CA's key", async () => {
  for (const kind of ["ed25519", "ecdsa-p256", "ecdsa-p384"] as const) {
    const [ca, other] = await Promise.all([0, 1].map((nowMs) => createCa({ kind, nowMs })));
    assert.ok(ca && other);
    checkSigningCas(withCas({ os: ca }));
    const k8s = { crt: ca.crt, key: other.key };
    assert.throws(() => checkSigningCas(withCas({ k8s })), /Kubernetes CA: its key does not/);
  }
});

Deno.test("an ML-DSA CA is refused by name, when signing and before an adoption", async () => {
  const os = await createPostQuantumCa();
  const refusal = /of type ML-DSA-65.*rotate-ca .*--with-pqc=false/;
  await assert.rejects(issueTalosClientCertificate(os, { roles: [], nowMs: 0 }), refusal);
  const config = generateConfig({
    bundle: withCas({ os }),
    clusterName: "prod",
    endpoint: "https://192.0.2.10:6443",
    kubernetesVersion: "1.34.1",
    contract: parseContract("v1.12"),
    machineType: "controlplane",
    options: { installDisk: "/dev/sda" },
  });
  assert.throws(() => planAdoption(machinesOf([config], "1.15.0"), JOIN), refusal);
});
