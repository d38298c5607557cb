// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { createAuthority, issue } from "../../../lib/rpc/stream/testing_certificates.ts";
import { parseConfig } from "../../config/parse_config.ts";
import { findTrustProblem } from "./trust.ts";

function configOf(url: string, rest: string) {
  return parseConfig(`
machineApiAdvertisedUrl: ${url}
wireguard: {advertisedEndpoint: "192.0.2.1:50180"}
state: {kind: memory}
${rest}`);
}

Deno.test("findTrustProblem() accepts only what Talos trusts without a configuration", async () => {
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
    strictEqual(findTrustProblem(configOf("grpc://192.0.2.1:8090", "")), undefined);
    match(findTrustProblem(configOf(url, tls)) ?? "", /not from a public CA/);
    strictEqual(findTrustProblem(configOf(url, tls), [authority.cert]), undefined);
    const assumed = configOf(url, `${tls}kms: {assumeTrustedCertificate: true}`);
    strictEqual(findTrustProblem(assumed), undefined);
    const plain = configOf(url, tls);
    const withAcme = (directoryUrl: string) => ({
      ...plain,
      siderolink: { ...plain.siderolink, tls: { certificate: undefined, key: undefined } },
      acme: { ...plain.acme, enabled: true, directoryUrl },
    });
    strictEqual(findTrustProblem(withAcme(plain.acme.directoryUrl)), undefined);
    match(findTrustProblem(withAcme("https://ca.example.org/acme")) ?? "", /public CA/);
  } finally {
    await Deno.remove(path);
  }
});
