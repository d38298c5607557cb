// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { createAuthority, issue } from "../../../lib/rpc/stream/testing_certificates.ts";
import { parseConfig } from "../../config/parse_config.ts";
import { isTrustedWhileLocked } from "./trust.ts";

function configOf(url: string, rest: string) {
  return parseConfig(`
machineApiAdvertisedUrl: ${url}
wireguard: {advertisedEndpoint: "192.0.2.1:50180"}
state: {kind: memory}
${rest}`);
}

Deno.test("isTrustedWhileLocked() accepts only what Talos trusts without a configuration", async () => {
  const authority = await createAuthority();
  const path = await Deno.makeTempFile();
  try {
    await Deno.writeTextFile(
      path,
      (await issue(authority, "CN=server")).cert + "\n" + authority.cert,
    );
    const [url, tls] = [
      "https://batuta.example.org:8090",
      `siderolink: {tls: {certificate: ${path}, key: ${path}}}\n`,
    ];
    strictEqual(isTrustedWhileLocked(configOf("grpc://192.0.2.1:8090", "")), true);
    strictEqual(isTrustedWhileLocked(configOf(url, tls)), false);
    strictEqual(isTrustedWhileLocked(configOf(url, tls), [authority.cert]), true);
    const assumed = configOf(url, `${tls}kms: {assumeTrustedCertificate: true}`);
    strictEqual(isTrustedWhileLocked(assumed), true);
    const plain = configOf(url, tls);
    const withAcme = (directoryUrl: string) => ({
      ...plain,
      siderolink: { ...plain.siderolink, tls: { certificate: undefined, key: undefined } },
      acme: { ...plain.acme, enabled: true, directoryUrl },
    });
    strictEqual(isTrustedWhileLocked(withAcme(plain.acme.directoryUrl)), true);
    strictEqual(isTrustedWhileLocked(withAcme("https://ca.example.org/acme")), false);
  } finally {
    await Deno.remove(path);
  }
});
