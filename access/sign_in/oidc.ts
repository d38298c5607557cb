// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Single sign-on through an OpenID Connect provider: the authorization code flow with PKCE, state
 * and nonce.
 *
 * The provider is first contacted when a user signs in, so the server can start while it is down.
 *
 * @module
 */

import type { ClientAuth, Configuration } from "openid-client";
import { CodedError } from "../../lib/base/errors.ts";
import { fetchBuffered, type HttpRequest } from "../../lib/base/http_client.ts";
import type { Secret } from "../../lib/base/redact.ts";
import { OIDC_LABEL_PREFIX } from "../../resources/auth/label_rule.ts";
import type { Assertion, IdentityProvider } from "./provider.ts";
import type { SignInContext } from "./site.ts";
import { hashOf, newToken } from "./tickets.ts";

/** The server's client registration at the identity provider. */
export interface OidcSettings {
  readonly issuer: string;
  readonly clientId: string;
  readonly clientSecret: Secret | undefined;
  /** How the secret is sent to the token endpoint. */
  readonly clientAuthMethod: "auto" | "client_secret_basic" | "client_secret_post";
  readonly name: string | undefined;
  /** Scopes to request in addition to `openid` and `email`. */
  readonly scopes: readonly string[];
  readonly labelClaims: readonly string[];
  readonly allowUnverifiedEmail: boolean;
  /** The HTTP client for the provider, with the CA certificates that it needs. */
  readonly client: HttpRequest["client"];
}

type Claims = Readonly<Record<string, unknown>>;

const CALLBACK = "/oidc/consume";
const DISCOVERY_MS = 3_600_000;
const TIMEOUT_S = 10;

const CLIENT_REFUSED = "it does not accept auth.oidc.clientId with this secret (invalid_client); " +
  "check both, or set auth.oidc.clientAuthMethod to the method that the client is registered with";
const UNSUPPORTED_ALGORITHM = "it signs ID tokens with HS256 or another unsupported algorithm; " +
  "give the provider an RSA or ECDSA signing key";

/**
 * HTTP Basic with only the required percent-encoding. The library also encodes `-`, `.` and `_`,
 * which Google and other providers do not decode.
 */
function basicAuth(secret: string): ClientAuth {
  return (_server, { client_id }, _body, headers) => {
    const credentials = [client_id, secret].map(encodeURIComponent).join(":");
    headers.set("authorization", `Basic ${btoa(credentials)}`);
  };
}

async function discover(settings: OidcSettings): Promise<Configuration> {
  const oidc = await import("openid-client");
  const { issuer, clientId, clientSecret, clientAuthMethod, client } = settings;
  const secret = clientSecret?.reveal();
  return await oidc.discovery(new URL(issuer), clientId, undefined, (server, ...rest) => {
    // Basic is the default of the standard, for a provider that advertises no methods.
    const usesPost = clientAuthMethod === "auto"
      ? server.token_endpoint_auth_methods_supported?.includes("client_secret_basic") === false
      : clientAuthMethod === "client_secret_post";
    const method = usesPost ? oidc.ClientSecretPost : basicAuth;
    (secret === undefined ? oidc.None() : method(secret))(server, ...rest);
  }, {
    timeout: TIMEOUT_S,
    // The library does not read the body of an error response, which would keep the connection open.
    [oidc.customFetch]: (url, init) => fetchBuffered(url, { ...init as RequestInit, client }),
    // The configuration allows http on loopback only.
    execute: [
      oidc.enableNonRepudiationChecks,
      ...(issuer.startsWith("http:") ? [oidc.allowInsecureRequests] : []),
    ],
  });
}

/** Keeps only the message of the library's error, because its causes contain tokens. */
function failed(action: string, error: unknown): CodedError {
  const { message, error: code, status, cause } = error as Error & {
    error?: string;
    status?: number;
  };
  const detail = cause instanceof Error ? cause.message : message;
  const reason = code === "invalid_client" || code === undefined && status === 401
    ? CLIENT_REFUSED
    : code ?? (/JWS algorithm|"alg"/.test(detail) ? UNSUPPORTED_ALGORITHM : detail);
  return new CodedError("unavailable", `Cannot ${action}: ${reason}`);
}

/** Creates the OIDC implementation of `IdentityProvider`. */
export function createOidcProvider(
  settings: OidcSettings,
  { url, clock }: Pick<SignInContext, "url" | "clock">,
): IdentityProvider {
  let known: { readonly found: Promise<Configuration>; readonly untilMs: number } | undefined;
  const configuration = (): Promise<Configuration> => {
    if (known !== undefined && clock.nowMs() < known.untilMs) return known.found;
    const found = discover(settings).catch((error) => {
      known = undefined;
      throw failed(`use the identity provider at ${settings.issuer} (auth.oidc.issuer)`, error);
    });
    known = { found, untilMs: clock.nowMs() + DISCOVERY_MS };
    return found;
  };
  return {
    name: settings.name ?? new URL(settings.issuer).hostname,
    route: CALLBACK,
    stateParameter: "state",
    async begin(state) {
      const oidc = await import("openid-client");
      const config = await configuration();
      const checks = {
        expectedState: state,
        expectedNonce: newToken(),
        pkceCodeVerifier: newToken(),
      };
      const readClaims = async (answer: URLSearchParams): Promise<Claims> => {
        const tokens = await oidc.authorizationCodeGrant(
          config,
          new URL(`${url}${CALLBACK}?${answer}`),
          checks,
        );
        const claims = withEntraVerification(tokens.claims() ?? {});
        // Many providers keep the ID token small and return the other claims from the userinfo
        // endpoint.
        const isWhole = ["email", "email_verified", ...settings.labelClaims].every((name) =>
          name in claims
        );
        if (isWhole || config.serverMetadata().userinfo_endpoint === undefined) return claims;
        const more = await oidc.fetchUserInfo(config, tokens.access_token, String(claims.sub));
        // `email_verified` counts only for the address from the same response.
        const { email, email_verified } =
          "email" in claims && (claims.email !== more.email || "email_verified" in claims)
            ? claims
            : more;
        return { ...more, ...claims, email, email_verified };
      };
      const target = oidc.buildAuthorizationUrl(config, {
        redirect_uri: url + CALLBACK,
        scope: [...new Set(["openid", "email", ...settings.scopes])].join(" "),
        state,
        nonce: checks.expectedNonce,
        code_challenge: hashOf(checks.pkceCodeVerifier),
        code_challenge_method: "S256",
      });
      return {
        url: target.href,
        finish: (answer) =>
          readClaims(answer).then((claims) => assertionOf(claims, settings), (error) => {
            throw failed("sign in through the identity provider", error);
          }),
      };
    },
  };
}

/** Entra ID sends no `email_verified`. Its claim `xms_edov` says that the domain's owner is verified. */
function withEntraVerification(claims: Claims): Claims {
  if (!("email" in claims && "xms_edov" in claims) || "email_verified" in claims) return claims;
  return { ...claims, email_verified: /^(?:true|1)$/i.test(String(claims.xms_edov)) };
}

function assertionOf(claims: Claims, settings: OidcSettings): Assertion {
  const { iss, sub, email, email_verified: verified } = claims;
  if (typeof email !== "string") {
    const message =
      'The identity provider sent no e-mail address: enable the claim "email" for this client (the OIDC client of Batuta at the provider)';
    throw new CodedError("permissionDenied", message);
  }
  // Some providers send the boolean as a string.
  const isVerified = verified === true || verified === "true";
  if (!isVerified && !settings.allowUnverifiedEmail) {
    throw new CodedError(
      "permissionDenied",
      `The identity provider has not verified "${email}": verify it there; ` +
        "in Entra ID, add the optional claim xms_edov to the ID token; " +
        "if another provider never sends email_verified, set auth.oidc.allowUnverifiedEmail",
    );
  }
  const labels = settings.labelClaims.flatMap((claim) =>
    [claims[claim]].flat()
      .filter((value) => ["string", "number", "boolean"].includes(typeof value))
      .map((value) => [`${OIDC_LABEL_PREFIX}${claim}/${value}`, ""])
  );
  return {
    issuer: String(iss),
    subject: String(sub),
    email,
    isVerified,
    labels: Object.fromEntries(labels),
    unknownLabels: settings.labelClaims.filter((claim) => isLeftOut(claims, claim))
      .map((claim) => `${OIDC_LABEL_PREFIX}${claim}/`),
  };
}

/** Entra ID replaces more than 200 groups by a distributed claim, or by `hasgroups`. */
function isLeftOut(claims: Claims, claim: string): boolean {
  if (claim in claims) return false;
  return Object.hasOwn(claims._claim_names ?? {}, claim) ||
    claim === "groups" && String(claims.hasgroups) === "true";
}
