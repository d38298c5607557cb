// SPDX-License-Identifier: AGPL-3.0-or-later

/** The TokenExchangeRule resource, which lets CI jobs trade an OIDC ID token for a bearer token. @module */

import { defineResource, instantMs, type Resource } from "../../lib/cosi/resource.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import {
  type TokenExchangeRuleSpec,
  TokenExchangeRuleSpecSchema,
} from "../../proto/gen/batuta/token_pb.ts";
import { writableFor } from "../access.ts";
import { OF_ACCOUNTS } from "../permissions.ts";
import type { PublicKey } from "./accounts.ts";

/** Lets the CI jobs whose OIDC ID token has certain claims act as a service account. */
export const TokenExchangeRule = defineResource({
  type: "TokenExchangeRules.batuta.altlinux.org",
  namespace: "default",
  schema: TokenExchangeRuleSpecSchema,
  writer: "clients",
  permissions: OF_ACCOUNTS,
  access: writableFor(TokenExchangeRuleSpecSchema, "access/tokens/exchange.ts"),
  display: {
    printColumns: [
      { name: "Issuer", jsonPath: "{.issuer}" },
      { name: "Account", jsonPath: "{.account}" },
    ],
  },
});

/** The lifetime of the tokens that a rule issues; NaN if the text is no duration. */
export function lifetimeMsOf({ ttl }: TokenExchangeRuleSpec): number {
  return (parseDuration(ttl.trim() || "15m") ?? NaN) * 1000;
}

/** An issuer in the form in which it is compared. */
export function normalIssuer(issuer: string): string {
  return issuer.trim().replace(/\/$/, "");
}

/** Whether the rule that issued a token was deleted. A later rule of that name does not revive it. */
export function hasLostRule(
  { metadata, spec: { bearer } }: Resource<typeof PublicKey>,
  findRule: (name: string) => Resource<typeof TokenExchangeRule> | undefined,
): boolean {
  if (!bearer?.rule) return false;
  const rule = findRule(bearer.rule)?.metadata;
  return rule?.phase !== "running" || instantMs(rule.created) > instantMs(metadata.created);
}
