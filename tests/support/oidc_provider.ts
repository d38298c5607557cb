// SPDX-License-Identifier: AGPL-3.0-or-later

/** A real OpenID provider on loopback, and a server that trusts it. @module */

import { strictEqual } from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import Provider from "oidc-provider";
import { ANN, makeHome, startWithTls } from "./sign_in_server.ts";
import type { TestBrowser } from "../../access/sign_in/testing.ts";

const SECRET = "a secret: with+odd/characters";

/** The user at the provider's login page. Without claims, the user denies access. */
interface ProviderLogin {
  /** How often the provider has asked the user to log in. */
  prompts: number;
  claims?: { readonly sub: string } & Readonly<Record<string, unknown>> | undefined;
}

/** Ann's claims at the provider. */
export const ANN_CLAIMS = { sub: "1", email: ANN, email_verified: true };

/**
 * Starts the provider and the server. The provider shows no prompt: it logs in the user in `desk`.
 */
export async function startWithProvider(
  cleanup: AsyncDisposableStack,
  {
    localAccounts = true,
    secret = SECRET,
    createUsers,
    hasFullIdToken,
    serverCount = 1,
    ...settings
  }: Readonly<
    Record<string, unknown>
  > = {},
) {
  const http = createServer().listen(0, "127.0.0.1");
  await once(http, "listening");
  const stop = () =>
    new Promise<void>((resolve) => http.close(() => resolve()).closeAllConnections());
  cleanup.defer(stop);
  const issuer = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  const clientSecretFile = `${await makeHome(cleanup)}/secret`;
  await Deno.writeTextFile(clientSecretFile, `${secret}\r\n`);
  const oidc = { issuer, clientId: "batuta", clientSecretFile, name: "Example", ...settings };
  const start = () => startWithTls(cleanup, { localAccounts, oidc, createUsers });
  const server = await start();
  const servers = [server];
  while (servers.length < Number(serverCount)) servers.push(await start());
  const desk: ProviderLogin = { claims: ANN_CLAIMS, prompts: 0 };
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  const provider = new Provider(issuer, {
    clients: [{
      client_id: "batuta",
      client_secret: SECRET,
      redirect_uris: servers.map(({ url }) => `${url}/oidc/consume`),
    }],
    jwks: { keys: [privateKey.export({ format: "jwk" })] },
    pkce: { required: () => true },
    claims: { email: ["email", "email_verified", "xms_edov"], groups: ["groups", "hasgroups"] },
    conformIdTokenClaims: !hasFullIdToken,
    features: { devInteractions: { enabled: false } },
    ttl: { Interaction: 600, Session: 600, Grant: 600, AccessToken: 600, IdToken: 600 },
    findAccount: (_: unknown, accountId: string) => ({ accountId, claims: () => desk.claims }),
  });
  const decide = async () => {
    desk.prompts++;
    if (desk.claims === undefined) return { error: "access_denied" };
    const login = { accountId: desk.claims.sub };
    const grant = new provider.Grant({ ...login, clientId: "batuta" });
    grant.addOIDCScope("openid email groups");
    return { login, consent: { grantId: await grant.save() } };
  };
  const serve = provider.callback();
  http.on("request", async (request, reply) => {
    if (!request.url?.startsWith("/interaction/")) return serve(request, reply);
    await provider.interactionFinished(request, reply, await decide());
  });
  return { server, servers, desk, stop };
}

/** Follows redirects until the URL matches. */
export async function followRedirects(
  visitor: TestBrowser,
  start: string,
  until: RegExp,
): Promise<string> {
  let address = start;
  while (!until.test(address)) {
    const { headers, status, text } = await visitor.fetch(address);
    strictEqual(status, 303, text);
    address = new URL(headers.get("location") ?? "", address).href;
  }
  return address;
}
