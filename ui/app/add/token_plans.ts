// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans changes to a join token: revoke, renew, delete and others. The token's ID is the secret, so
 * messages and commands show its fingerprint.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { ANNOTATION_DEPENDENTS } from "../../../resources/labels.ts";
import {
  DEFAULT_JOIN_TOKEN_ID,
  DefaultJoinToken,
  JoinToken,
  JoinTokenStatus,
} from "../../../resources/link/join_token.ts";
import { tokenFingerprint } from "../../../resources/link/join_token_terms.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { put, removal, update } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { count } from "../../core/text/format.ts";

/** The status resource of a join token. */
export type TokenStatus = Resource<typeof JoinTokenStatus>;

/** Returns the expiration time of a token that is valid for `ttl` from now. */
export function expiryIn(ttl: string): { expirationTime?: { seconds: bigint } } {
  const seconds = parseDuration(ttl);
  return seconds
    ? { expirationTime: { seconds: BigInt(Math.floor(Date.now() / 1000 + seconds)) } }
    : {};
}

/** Returns the plan that is equivalent to a `ctl jointoken` subcommand. */
export function tokenPlan(
  id: string,
  verb: "revoke" | "unrevoke" | "delete" | "make-default" | "renew",
  ttl = "",
): (api: Api) => Promise<Plan> {
  const expiry = expiryIn(ttl);
  const command = (...options: string[]) =>
    ctl("jointoken", verb, tokenFingerprint(id), ...options);
  return async (api) => {
    const [token, status] = await Promise.all([
      api.find(JoinToken, id),
      api.find(JoinTokenStatus, id),
    ]);
    if (token === undefined) return { steps: [], problems: ["The token was deleted."] };
    const { name, revoked } = token.spec;
    const quiet = { secrets: await secretsOf(api, id), follow: [] };
    if (verb === "renew") {
      return {
        ...quiet,
        steps: [update(JoinToken, token, { spec: { name, revoked, ...expiry } })],
        command: command("--ttl", ttl),
        notes: revoked ? ["The token stays revoked."] : [],
      };
    }
    if (verb === "make-default") {
      const step = await put(api, DefaultJoinToken, DEFAULT_JOIN_TOKEN_ID, {
        spec: { tokenId: id },
      });
      return {
        ...quiet,
        steps: [step],
        command: command(),
        notes: ["The default token is used whenever no token is specified."],
      };
    }
    const step = verb === "delete"
      ? removal(JoinToken, token)
      : update(JoinToken, token, { spec: { ...token.spec, revoked: verb === "revoke" } });
    if (verb === "unrevoke") {
      return {
        ...quiet,
        steps: [step],
        command: command(),
        notes: ["Anyone with the token can add machines again."],
      };
    }
    const dependents = Number(status?.metadata.annotations[ANNOTATION_DEPENDENTS] ?? 0);
    const notes = [
      "New machines can no longer join with this token.",
      ...status?.spec.isDefault
        ? ["This is the default token: make another token the default."]
        : [],
    ];
    if (dependents === 0) return { ...quiet, steps: [step], command: command(), notes };
    return {
      ...quiet,
      steps: [step],
      command: command("--force"),
      notes: [
        ...notes,
        `${count(dependents, "machine")} would be unable to rejoin after a reboot.`,
        ...status?.spec.warnings.slice(0, 5).map(({ machine, message }) =>
          `${machine}: ${message}`
        ) ?? [],
      ],
    };
  };
}

async function secretsOf(api: Api, id: string): Promise<Record<string, string>> {
  const chosen = (await api.find(DefaultJoinToken, DEFAULT_JOIN_TOKEN_ID))?.spec.tokenId;
  return Object.fromEntries([id, chosen || id].map((secret) => [secret, tokenFingerprint(secret)]));
}
