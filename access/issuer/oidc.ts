// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The OIDC provider that issues tokens to `kubectl oidc-login`. It has one public client and uses
 * the authorization code flow with PKCE; the user confirms on the sign-in page.
 *
 * @module
 */

import { createHash } from "node:crypto";
import type { Clock } from "../../lib/base/clock.ts";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { HttpReply, HttpRequest, HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import type { Principal } from "../permissions/principal.ts";
import type { Confirmations, Outcome } from "../sign_in/confirmations.ts";
import { Tickets } from "../sign_in/tickets.ts";
import type { SigningKey } from "./signing_key.ts";
import { CLIENT_ID, PERSONAL_LIFETIME_MS, type TokenRequest } from "./tokens.ts";

/** The redirect URI of a client into which the user types the code. */
export const OUT_OF_BAND = "urn:ietf:wg:oauth:2.0:oob";

export interface IssuerOptions {
  /** The API's URL with `/oidc`. */
  readonly issuerUrl: string;
  /** The issuer at the former URL that a request was sent to, which older kubeconfigs name. */
  readonly formerIssuerOf?: (request: HttpRequest) => string | undefined;
  readonly clock: Clock;
  readonly key: SigningKey;
  readonly confirmations: Pick<Confirmations, "ask">;
  /** Throws if the user has no access to the cluster. */
  readonly admit: (identity: string, cluster: string) => Principal;
  readonly issue: (caller: Caller, order: TokenRequest) => Promise<string>;
}

/** The token request behind an authorization code, and the values that the client must present. */
interface Grant extends TokenRequest {
  readonly redirect: string;
  readonly challenge: string;
}

/** Matches the client's timeout. */
const CODE_LIFETIME_MS = 3 * 60_000;

const LOOPBACK = /^https?:\/\/(?:localhost|127\.0\.0\.1|\[::1\])(?::\d{1,5})?(?:\/[\w./-]*)?$/;

/** Creates the HTTP routes under `/oidc`. */
export function createIssuerRoutes(options: IssuerOptions): HttpRoutes {
  const { clock, key } = options;
  const codes = new Tickets<Grant>(clock, CODE_LIFETIME_MS);
  return {
    "/oidc/.well-known/openid-configuration": (request) => {
      const issuerUrl = options.formerIssuerOf?.(request) ?? options.issuerUrl;
      return json(200, {
        issuer: issuerUrl,
        authorization_endpoint: `${issuerUrl}/authorize`,
        token_endpoint: `${issuerUrl}/token`,
        jwks_uri: `${issuerUrl}/keys`,
        response_types_supported: ["code"],
        grant_types_supported: ["authorization_code"],
        subject_types_supported: ["public"],
        id_token_signing_alg_values_supported: ["RS256"],
        token_endpoint_auth_methods_supported: ["none"],
        code_challenge_methods_supported: ["S256"],
      });
    },
    "/oidc/keys": async () => json(200, { keys: [await key.jwk()] }),
    "/oidc/authorize": (request) => authorize(request, codes, options),
    "POST /oidc/token": (request) => exchange(request, codes, options),
  };
}

function authorize(
  { path, remoteAddress }: HttpRequest,
  codes: Tickets<Grant>,
  { issuerUrl, confirmations, admit }: IssuerOptions,
): HttpReply {
  const query = Object.fromEntries(new URL(path, issuerUrl).searchParams);
  const { redirect_uri: redirect = "", code_challenge: challenge = "", scope = "", state, nonce } =
    query;
  const [cluster = "", ...more] = scope.split(" ").flatMap((word) =>
    /^cluster:(.+)/.exec(word)?.[1] ?? []
  );
  const rules = {
    [`client_id must be "${CLIENT_ID}"`]: query.client_id === CLIENT_ID,
    'response_type must be "code"': query.response_type === "code",
    [`redirect_uri must be on localhost or ${OUT_OF_BAND}`]: redirect === OUT_OF_BAND ||
      LOOPBACK.test(redirect) && URL.canParse(redirect),
    "code_challenge must be given, with the method S256": query.code_challenge_method === "S256" &&
      challenge.length === 43,
    'scope must have one "cluster:NAME"': cluster !== "" && more.length === 0,
  };
  const broken = Object.entries(rules).flatMap(([rule, holds]) => holds ? [] : rule);
  if (broken.length > 0) return refusal("invalid_request", broken.join("; "));
  const back = (result: Record<string, string>): Outcome => ({
    redirect: `${redirect}?${new URLSearchParams({ ...result, ...(state && { state }) })}`,
  });
  const isTyped = redirect === OUT_OF_BAND;
  const location = confirmations.ask({
    title: "Let kubectl use a cluster as you?",
    facts: [
      ["Cluster", cluster],
      ["Valid for", `${PERSONAL_LIFETIME_MS / 3_600_000} hours`],
      ["Program", isTyped ? "the program that asks you for a code" : `at ${redirect}`],
    ],
    remoteAddress,
    confirm: (identity) => {
      const principal = admit(identity, cluster);
      const code = codes.issue(identity, { principal, cluster, nonce, redirect, challenge });
      return isTyped ? { code } : back({ code });
    },
    decline: () => isTyped ? {} : back({ error: "access_denied" }),
  });
  return { status: 303, contentType: "text/plain", headers: { location }, body: "" };
}

async function exchange(
  request: HttpRequest,
  codes: Tickets<Grant>,
  { issue, formerIssuerOf }: IssuerOptions,
): Promise<HttpReply> {
  const form = new URLSearchParams(new TextDecoder().decode(request.body));
  if (form.get("grant_type") !== "authorization_code") {
    return refusal("unsupported_grant_type", 'grant_type must be "authorization_code"');
  }
  const grant = codes.take(form.get("code")?.trim() ?? "");
  const challenge = createHash("sha256").update(form.get("code_verifier") ?? "").digest(
    "base64url",
  );
  if (grant?.challenge !== challenge || grant.redirect !== form.get("redirect_uri")) {
    return refusal(
      "invalid_grant",
      "the code is invalid, already used, expired or was issued to another client",
    );
  }
  const issuer = formerIssuerOf?.(request);
  try {
    const token = await issue(request, issuer === undefined ? grant : { ...grant, issuer });
    return json(200, {
      id_token: token,
      access_token: token,
      token_type: "Bearer",
      expires_in: PERSONAL_LIFETIME_MS / 1_000,
    });
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return refusal("invalid_grant", formatError(error));
  }
}

function refusal(error: string, description: string): HttpReply {
  return json(400, { error, error_description: description });
}

function json(status: number, value: unknown): HttpReply {
  return {
    status,
    contentType: "application/json",
    headers: { "cache-control": "no-store" },
    body: JSON.stringify(value),
  };
}
