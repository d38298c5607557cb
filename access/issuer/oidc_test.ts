// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createPublicKey, verify } from "node:crypto";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { answer, routeOf } from "../../lib/rpc/http1/routes.ts";
import { ANONYMOUS } from "../permissions/principal.ts";
import type { ConfirmationPrompt } from "../sign_in/confirmations.ts";
import { createIssuerRoutes, OUT_OF_BAND } from "./oidc.ts";
import { createSigningKey } from "./signing_key.ts";

// The example of RFC 7636.
const VERIFIER = "dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk";
const ASKED = {
  client_id: "native",
  response_type: "code",
  redirect_uri: "http://localhost:8000",
  scope: "cluster:one openid",
  state: "a&b",
  nonce: "n",
  code_challenge: "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM",
  code_challenge_method: "S256",
};

function openIssuer() {
  const questions: ConfirmationPrompt[] = [];
  const key = createSigningKey();
  const time = { nowMs: 0 };
  const routes = createIssuerRoutes({
    issuerUrl: "https://batuta.test/oidc",
    clock: { ...systemClock, nowMs: () => time.nowMs },
    key,
    confirmations: { ask: (question) => `/auth/${questions.push(question)}` },
    admit: (identity, cluster) => {
      if (cluster === "one") return { ...ANONYMOUS, identity };
      throw new CodedError("permissionDenied", "Not this cluster");
    },
    issue: (_, { principal, cluster, nonce }) =>
      key.sign({ sub: principal.identity, cluster, nonce }),
  });
  const send = async (path: string, form?: Record<string, string>) => {
    const method = form === undefined ? "GET" : "POST";
    const caller = { path, metadata: new Metadata(), remoteAddress: "127.0.0.1", remotePort: 1 };
    const body = Buffer.from(String(new URLSearchParams(form)));
    const reply = await answer(routeOf(routes, method, path), {
      ...caller,
      method,
      host: "",
      contentType: "",
      body,
    });
    return JSON.parse(new TextDecoder().decode(reply.body) || "{}");
  };
  const authorize = (changes = {}) =>
    send(`/oidc/authorize?${new URLSearchParams({ ...ASKED, ...changes })}`);
  return {
    time,
    questions,
    send,
    authorize,
    confirm: async (changes = {}): Promise<Record<string, string | undefined>> => {
      await authorize(changes);
      const { redirect, code } = await questions.at(-1)?.confirm("ann@example.org") ?? {};
      return redirect ? Object.fromEntries(new URL(redirect).searchParams) : { code };
    },
    exchange: (code = "", changes = {}) =>
      send("/oidc/token", {
        grant_type: "authorization_code",
        code,
        code_verifier: VERIFIER,
        redirect_uri: ASKED.redirect_uri,
        ...changes,
      }),
  };
}

Deno.test("the issuer exchanges a confirmed code once, for a token that its keys verify", async () => {
  const { confirm, exchange, send } = openIssuer();
  const { code, state } = await confirm();
  strictEqual(state, ASKED.state);
  const [header, claims, signature] = (await exchange(code)).id_token.split(".");
  const { keys: [key] } = await send("/oidc/keys");
  ok(
    verify(
      "sha256",
      Buffer.from(`${header}.${claims}`),
      createPublicKey({ key, format: "jwk" }),
      Buffer.from(signature, "base64url"),
    ),
  );
  deepStrictEqual(JSON.parse(Buffer.from(claims, "base64url").toString()), {
    sub: "ann@example.org",
    cluster: "one",
    nonce: "n",
  });
  strictEqual((await exchange(code)).error, "invalid_grant");
  const typed = { redirect_uri: OUT_OF_BAND };
  ok((await exchange((await confirm(typed)).code, typed)).id_token);
});

Deno.test("the issuer refuses a token for another client, an expired code or a missing role", async () => {
  const { confirm, exchange, time } = openIssuer();
  for (const changes of [{ code_verifier: "" }, { redirect_uri: "http://localhost:1" }]) {
    strictEqual((await exchange((await confirm()).code, changes)).error, "invalid_grant");
  }
  const { code } = await confirm();
  time.nowMs += 181_000;
  strictEqual((await exchange(code)).error, "invalid_grant");
  await rejects(confirm({ scope: "cluster:two" }), /Not this cluster/);
});

Deno.test("the issuer shows no prompt for an invalid request", async () => {
  const { authorize, questions } = openIssuer();
  for (const uri of ["http://localhost.test", "http://localhost:1@a.test", "javascript:1", ""]) {
    match((await authorize({ redirect_uri: uri })).error_description, /^redirect_uri/);
  }
  const all = { client_id: "x", code_challenge_method: "plain", scope: "cluster:a cluster:b" };
  match((await authorize(all)).error_description, /client_id.*code_challenge.*scope/);
  deepStrictEqual(questions, []);
});
