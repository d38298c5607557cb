// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests private CAs in the configuration: for the API's certificate and for the identity provider.

import { match, rejects, strictEqual } from "node:assert/strict";
import { TestBrowser } from "../../access/sign_in/testing.ts";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";
import { startSecured } from "../support/secured_server.ts";
import { makeHome, startWithTls } from "../support/sign_in_server.ts";

async function fileOf(cleanup: AsyncDisposableStack, text: string): Promise<string> {
  const path = `${await makeHome(cleanup)}/file.pem`;
  await Deno.writeTextFile(path, text);
  return path;
}

Deno.test("clients receive api.tls.certificateAuthority, but not a private key in the same file", async () => {
  await using cleanup = new AsyncDisposableStack();
  const authority = await createAuthority();
  const pair = await issue(authority, "CN=api");
  const start = async (text: string) => {
    const tls = {
      certificate: await fileOf(cleanup, pair.cert),
      key: await fileOf(cleanup, pair.key),
      certificateAuthority: await fileOf(cleanup, text),
    };
    return cleanup.use(await startSecured({ api: { bindAddress: "127.0.0.1:0", tls } }));
  };
  using visitor = new TestBrowser(
    await start(`${authority.key}\n${authority.cert}`.replaceAll("\n", "\r\n")),
  );
  strictEqual((await visitor.fetch("/auth/ca.pem")).text.trim(), authority.cert.trim());
  await rejects(
    start(authority.key),
    /api\.tls\.certificateAuthority.*contains no PEM certificate/,
  );
});

Deno.test("a provider is trusted by auth.oidc.certificateAuthority, and not without it", async () => {
  await using cleanup = new AsyncDisposableStack();
  const authority = await createAuthority();
  const { cert, key } = await issue(authority, "CN=id");
  await using provider = Deno.serve(
    {
      hostname: "127.0.0.1",
      port: 0,
      onListen: () => {},
      cert,
      key: key.replaceAll("ED25519 ", ""),
    },
    ({ url }) => {
      const { origin } = new URL(url);
      return Response.json({ issuer: origin, authorization_endpoint: `${origin}/ask` });
    },
  );
  const setOut = async (text?: string): Promise<string> => {
    await using own = new AsyncDisposableStack();
    const oidc = {
      issuer: `https://127.0.0.1:${provider.addr.port}`,
      clientId: "batuta",
      certificateAuthority: text && await fileOf(cleanup, text),
    };
    using visitor = new TestBrowser(await startWithTls(own, { oidc }));
    return (await visitor.call("provider")).redirect ?? "";
  };
  match(await setOut(authority.cert), /\/ask\?/);
  await rejects(setOut(), /503 .*certificate/);
  await rejects(
    setOut(authority.key),
    /auth\.oidc\.certificateAuthority.*contains no PEM certificate/,
  );
});
