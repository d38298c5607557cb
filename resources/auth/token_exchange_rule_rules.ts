// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validation of TokenExchangeRules. @module */

import { defineRules, onWrite } from "../rules.ts";
import { identityOf, kindOf } from "./names.ts";
import { lifetimeMsOf, normalIssuer, TokenExchangeRule } from "./token_exchange_rule.ts";
import { checkTokenScope } from "./token_scope.ts";

/** Longest lifetime of a CI job's token. @limit Access */
const MAX_LIFETIME_MS = 12 * 3_600_000;
const MAX_CLAIMS = 32;
const MAX_PATTERN = 512;
const MAX_JWKS = 64 << 10;

const EXACT = /^[^*]+$/;
const EXACT_OWNER = /^[^*/]+\//;

/**
 * The claims of GitHub and GitLab that name a repository's owner, with the patterns that fix the
 * owner. Anyone can choose the others, such as `ref` or `environment`, in their own repository.
 */
const OWNER_CLAIMS: ReadonlyMap<string, RegExp> = new Map([
  ["repository", EXACT_OWNER],
  ["repository_id", EXACT],
  ["repository_owner", EXACT],
  ["repository_owner_id", EXACT],
  ["project_path", EXACT_OWNER],
  ["project_id", EXACT],
  ["namespace_path", /^[^*/]+(?:\/|$)/],
  ["namespace_id", EXACT],
  ["sub", /^(?:repo|project_path):[^*/]+\//],
]);

function isIssuerUrl(text: string, needsTls: boolean): boolean {
  const url = URL.parse(text);
  return url !== null && !/[?#@\s]/.test(text) &&
    (url.protocol === "https:" || url.protocol === "http:" && !needsTls);
}

function isPublicKeySet(text: string): boolean {
  try {
    const { keys } = JSON.parse(text.trim());
    return keys.length > 0 &&
      keys.every((key: Record<string, unknown>) =>
        typeof (key.kty === "RSA" ? key.n : key.x) === "string" && !("d" in key)
      );
  } catch {
    return false;
  }
}

/** Validates a TokenExchangeRule. It refuses a rule that anyone's repository could satisfy. */
export const tokenExchangeRuleRules = defineRules({
  type: TokenExchangeRule,
  form: [onWrite(({ spec }, refuse, { problemOf }) => {
    if (!isIssuerUrl(normalIssuer(spec.issuer), spec.jwks === "")) {
      refuse("spec.issuer", "must be an https URL without credentials, query or fragment");
    }
    if (!/^[^\s*]+$/.test(spec.audience.trim())) {
      const rule = "must be the audience that the job requests, such as this server's URL";
      refuse("spec.audience", rule, spec.audience.slice(0, 256));
    }
    const claims = Object.entries(spec.claims);
    if (claims.length > MAX_CLAIMS) refuse("spec.claims", `must be at most ${MAX_CLAIMS} claims`);
    for (const [name, { length }] of claims.slice(0, MAX_CLAIMS)) {
      if (length > 0 && length <= MAX_PATTERN) continue;
      refuse(`spec.claims.${name.slice(0, 64)}`, `must have 1 to ${MAX_PATTERN} characters`);
    }
    if (!claims.some(([name, pattern]) => OWNER_CLAIMS.get(name)?.test(pattern))) {
      refuse(
        "spec.claims",
        `would admit anyone's repository: name the repository or its owner in one of ${
          [...OWNER_CLAIMS.keys()].join(", ")
        }, with no "*" in the owner`,
      );
    }
    if (spec.account.trim() === "" || kindOf(identityOf(spec.account)) !== "service") {
      refuse("spec.account", "must name a service account", spec.account.slice(0, 256));
    }
    checkTokenScope(spec, (field, rule, value) => refuse(`spec.${field}`, rule, value));
    const lifetimeMs = lifetimeMsOf(spec);
    if (!(lifetimeMs >= 1000 && lifetimeMs <= MAX_LIFETIME_MS)) {
      refuse("spec.ttl", "must be a duration from 1s to 12h", spec.ttl.slice(0, 64));
    }
    const caProblem = spec.ca && problemOf.caBundle(spec.ca);
    if (caProblem) refuse("spec.ca", `is invalid: ${caProblem}`);
    if (spec.ca && spec.jwks) refuse("spec.ca", "has no effect with spec.jwks: remove one of them");
    if (spec.jwks && (spec.jwks.length > MAX_JWKS || !isPublicKeySet(spec.jwks))) {
      refuse("spec.jwks", 'must be JSON of at most 64 KiB with public keys only: {"keys": […]}');
    }
  })],
});
