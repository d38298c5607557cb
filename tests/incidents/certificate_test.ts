// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { match } from "node:assert/strict";
import { createCa, issueCertificate } from "../../talos/config/secrets/pki.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { expectOneCause, expectRecovery, powerCycle, startRack } from "./rack.ts";

const DAY_MS = 86_400_000;

Deno.test("an expired certificate explains why a rebooted machine does not return", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await makeHome(cleanup);
  const [certificate, key] = [`${folder}/join.pem`, `${folder}/join.key`];
  const notBeforeMs = Date.now() - 10 * DAY_MS;
  const ca = await createCa({ kind: "ecdsa-p256", organization: "ours", nowMs: notBeforeMs });
  const install = async (days: number): Promise<void> => {
    const issued = await issueCertificate(ca, {
      ipAddresses: ["127.0.0.1"],
      usages: ["digitalSignature"],
      extendedUsages: ["serverAuth"],
      notBeforeMs,
      lifetimeMs: days * DAY_MS,
    });
    Deno.writeTextFileSync(key, issued.key);
    Deno.writeTextFileSync(certificate, issued.crt);
  };
  await install(90);
  Deno.writeTextFileSync(`${folder}/ca.pem`, ca.crt);
  const roots = { apiVersion: "v1alpha1", kind: "TrustedRootsConfig", name: "ours" };
  const rack = await startRack(cleanup, {
    joinScheme: "https",
    settings: { site: { caBundle: `${folder}/ca.pem` } },
    prepare: async (directory) => {
      const path = `${directory}/batuta.yaml`;
      const tls = `siderolink:\n  tls: ${JSON.stringify({ certificate, key })}\n`;
      await Deno.writeTextFile(path, Deno.readTextFileSync(path).replace("siderolink:\n", tls));
    },
    machine: () => ({ userData: JSON.stringify({ ...roots, certificates: ca.crt }) }),
  });
  await install(9);
  await powerCycle(rack.worker);
  const { causes: [cause] } = await expectOneCause(
    rack,
    "ServerCertificateExpired",
    "MachineDisconnected",
    ["prod"],
  );
  match(cause?.reason ?? "", new RegExp(`port ${rack.server.provisionPort} expired`));
  match(cause?.remedies[0]?.description ?? "", /^Replace the certificate/);
  await install(90);
  await expectRecovery(rack);
});
