// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the TokenExchangeRule that accepts an OIDC ID token.
 *
 * Anyone can get a valid ID token from a public CI service, so errors say nothing about the rules.
 * The reasons go to the audit log.
 *
 * @module
 */

import type { JWTPayload } from "jose";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { listResources, type StateView } from "../../lib/cosi/typed.ts";
import { showText } from "../../lib/lang/yaml/shown.ts";
import type { ExchangeTokenRequest } from "../../proto/gen/batuta/token_pb.ts";
import { normalIssuer, TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { type Account, findAccount } from "../accounts/users.ts";
import { matchesWildcard } from "../../lib/lang/glob.ts";
import { createIssuerKeys } from "./issuer_keys.ts";

const MAX_ID_TOKEN = 32 << 10;
const ALGORITHMS = ["RS256", "RS384", "RS512", "PS256", "ES256", "ES384", "EdDSA"];
const CLOCK_SKEW_S = 60;
const ACTION = "Cannot exchange the ID token";

type Rule = Resource<typeof TokenExchangeRule>;

/** A rule that accepts a verified ID token. */
export interface Match {
  readonly rule: Rule;
  readonly account: Account;
  readonly claims: JWTPayload;
}

/** Throws unless exactly one rule accepts the ID token; `reasons` then has why the others did not. */
export type RuleFinder = (
  request: Pick<ExchangeTokenRequest, "idToken" | "rule">,
  reasons: string[],
) => Promise<Match>;

/** Only `*` is special, because claims contain brackets, as in `dependabot[bot]`. */
function matches(pattern: string, claim: unknown): boolean {
  return [claim].flat().some((value) =>
    ["string", "number", "boolean"].includes(typeof value) &&
    matchesWildcard(pattern, String(value))
  );
}

function findMismatch({ spec }: Rule, claims: JWTPayload): string | undefined {
  const audiences = [claims.aud].flat().map((each) => normalIssuer(String(each ?? "")));
  if (!audiences.includes(normalIssuer(spec.audience))) return "aud";
  return Object.entries(spec.claims).find(([name, pattern]) => !matches(pattern, claims[name]))
    ?.[0];
}

/** Reads an ID token without verifying it, to choose the rules and the key. */
async function decode(idToken: string) {
  const jose = await import("jose");
  try {
    if (idToken.length > MAX_ID_TOKEN) throw new RangeError("too long");
    return { claims: jose.decodeJwt(idToken), keyId: jose.decodeProtectedHeader(idToken).kid };
  } catch {
    throw new CodedError("invalidArgument", `${ACTION}: it must be a JWT of at most 32 KiB`);
  }
}

function refusalOf({ iss, aud, sub, exp }: JWTPayload, nowMs: number): CodedError {
  const shown = Object.entries({ iss, aud, sub })
    .map(([name, value]) => `${name} ${JSON.stringify(value ?? null).slice(0, 256)}`);
  const cause = typeof exp === "number" && (exp + CLOCK_SKEW_S) * 1000 <= nowMs
    ? "it has expired; request it just before the exchange"
    : `no TokenExchangeRule accepts it (${shown.join(", ")}); the audit log has the reason`;
  return new CodedError("unauthenticated", `${ACTION}: ${cause}`);
}

/** Creates the finder. It contacts only the issuers that rules name. */
export function createRuleFinder(state: StateView, clock: Clock): RuleFinder {
  const keysOf = createIssuerKeys(clock);
  return async (request, reasons) => {
    const [idToken, name] = [request.idToken.trim(), request.rule.trim()];
    const { claims, keyId } = await decode(idToken);
    const { createLocalJWKSet, jwtVerify } = await import("jose");
    const rules = listResources(state, TokenExchangeRule).filter(({ metadata, spec }) =>
      metadata.phase === "running" && (name === "" || metadata.id === name) &&
      typeof claims.iss === "string" && normalIssuer(spec.issuer) === normalIssuer(claims.iss)
    );
    if (rules.length === 0) reasons.push("no rule has this issuer, or the requested name");
    const found: Match[] = [];
    let isUnreachable = false;
    for (const rule of rules) {
      const refuse = (reason: string) => void reasons.push(`rule "${rule.metadata.id}": ${reason}`);
      // The claims are compared first, so that other tokens cause no request to the issuer.
      const claim = findMismatch(rule, claims);
      if (claim !== undefined) {
        refuse(`the claim ${claim} is ${showText(JSON.stringify(claims[claim]) ?? "missing")}`);
        continue;
      }
      const keys = await keysOf(rule.spec, keyId).catch((error) => {
        isUnreachable = true;
        return refuse(`cannot fetch the issuer's keys: ${formatError(error)}`);
      });
      const verified = keys && await jwtVerify(idToken, createLocalJWKSet(keys), {
        algorithms: ALGORITHMS,
        requiredClaims: ["exp"],
        currentDate: new Date(clock.nowMs()),
        clockTolerance: CLOCK_SKEW_S,
      }).catch((error: Error) => refuse(error.message));
      if (verified === undefined) continue;
      const account = findAccount(state, rule.spec.runAs?.name ?? "");
      if (account?.kind === "service" && account.userId === rule.spec.runAs?.userId) {
        found.push({ rule, account, claims: verified.payload });
      } else refuse("its service account was deleted");
    }
    // The rule that could not be checked might match too, so the result would depend on the outage.
    if (isUnreachable) {
      const cause = "the server cannot fetch the issuer's keys; the audit log has the reason";
      throw new CodedError("unavailable", `${ACTION}: ${cause}`);
    }
    const [match, further] = found;
    if (match === undefined) throw refusalOf(claims, clock.nowMs());
    if (further === undefined) return match;
    const names = found.map(({ rule }) => `"${rule.metadata.id}"`).join(", ");
    throw new CodedError("invalidArgument", `${ACTION}: the rules ${names} accept it; choose one`);
  };
}
