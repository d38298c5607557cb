// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual, throws } from "node:assert/strict";
import { parseContract } from "./config/contract.ts";
import { generateBundle } from "./config/secrets/bundle.ts";
import { proveRole } from "./membership.ts";

async function generateCa(): Promise<{ crt: string; key: string }> {
  return (await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() })).certs.os;
}

Deno.test("a role counts only with the secrets that belong to it", async () => {
  const [own, other] = [await generateCa(), await generateCa()];
  const configOf = (type: string, key = "") =>
    JSON.stringify({
      version: "v1alpha1",
      machine: { type, ca: { crt: btoa(own.crt), key: btoa(key) } },
    });
  strictEqual(proveRole(configOf("worker"), own.crt), "worker");
  strictEqual(proveRole(configOf("controlplane", own.key), other.crt + own.crt), "controlplane");
  throws(() => proveRole(configOf("worker"), undefined), { code: "unavailable" });
  for (const key of ["", other.key]) {
    throws(() => proveRole(configOf("controlplane", key), own.crt), { code: "unauthenticated" });
  }
});

Deno.test("a partial configuration is maintenance mode", () => {
  for (const text of ["", "apiVersion: v1alpha1\nkind: SideroLinkConfig\n"]) {
    strictEqual(proveRole(text, undefined), undefined);
  }
});
