// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { SignJWT } from "jose";
import { systemClock } from "../../lib/base/clock.ts";
import { Secret } from "../../lib/base/redact.ts";
import { createOidcProvider, type OidcSettings } from "./oidc.ts";

const CLIENT_ID = "1234-abc.apps.example.com";
const SECRET = "ABC-def_ghi:j+k";

/** Signs in at a provider that records the client's credentials and issues HS256 ID tokens. */
async function signIn(clientAuthMethod: OidcSettings["clientAuthMethod"]): Promise<object> {
  let [seen, nonce] = [{}, ""];
  await using server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const issuer = new URL(request.url).origin;
      if (request.method === "GET") {
        return Response.json({
          issuer,
          authorization_endpoint: `${issuer}/authorize`,
          token_endpoint: `${issuer}/token`,
          token_endpoint_auth_methods_supported: ["client_secret_post", "client_secret_basic"],
          id_token_signing_alg_values_supported: ["HS256"],
        });
      }
      seen = {
        basic: atob(request.headers.get("authorization")?.replace("Basic ", "") ?? ""),
        post: new URLSearchParams(await request.text()).get("client_secret") ?? "",
      };
      const token = await new SignJWT({ iss: issuer, aud: CLIENT_ID, sub: "a", nonce })
        .setProtectedHeader({ alg: "HS256" }).setIssuedAt().setExpirationTime("1h")
        .sign(new Uint8Array(32));
      return Response.json({ access_token: "a", token_type: "bearer", id_token: token });
    },
  );
  using client = Deno.createHttpClient({});
  const provider = createOidcProvider({
    issuer: `http://127.0.0.1:${server.addr.port}`,
    clientId: CLIENT_ID,
    clientSecret: new Secret(SECRET),
    clientAuthMethod,
    name: undefined,
    scopes: [],
    labelClaims: [],
    allowUnverifiedEmail: false,
    client,
  }, { url: "https://batuta.test", clock: systemClock });
  const { url, finish } = await provider.begin("state");
  nonce = new URL(url).searchParams.get("nonce") ?? "";
  await rejects(
    finish(new URLSearchParams({ code: "code", state: "state" })),
    /signs ID tokens with HS256.*signing key/,
  );
  return seen;
}

Deno.test("HTTP Basic leaves the unreserved characters of the credentials as they are", async () => {
  const basic = { basic: `${CLIENT_ID}:ABC-def_ghi%3Aj%2Bk`, post: "" };
  deepStrictEqual(await signIn("auto"), basic);
  deepStrictEqual(await signIn("client_secret_basic"), basic);
});

Deno.test("auth.oidc.clientAuthMethod overrides what the provider advertises", async () => {
  deepStrictEqual(await signIn("client_secret_post"), { basic: "", post: SECRET });
});
