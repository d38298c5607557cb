// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that creates, lists, revokes and exchanges bearer tokens. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { parseDuration, printDuration } from "../../lib/lang/duration.ts";
import {
  type CreateTokenRequest,
  type TokenInfo,
  TokenService,
} from "../../proto/gen/batuta/token_pb.ts";
import { LABEL_USER_ID, PublicKey } from "../../resources/auth/accounts.ts";
import {
  hasLostRule,
  lifetimeMsOf,
  TokenExchangeRule,
} from "../../resources/auth/token_exchange_rule.ts";
import { checkTokenScope } from "../../resources/auth/token_scope.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { implementStrictService, type Service } from "../../lib/rpc/grpc/service.ts";
import { revokeKey } from "../accounts/keys.ts";
import { getAccount } from "../accounts/users.ts";
import type { AuditAction } from "../audit/event.ts";
import { createLimit, sourceOf } from "../sign_in/limits.ts";
import type { SignInContext } from "../sign_in/site.ts";
import { isBearerToken, tokenIdOf } from "../signature/bearer.ts";
import { createRuleFinder } from "./exchange.ts";
import { describeToken, storeToken, type TokenOrder } from "./store.ts";

type Context = Omit<SignInContext, "url">;

/** Default lifetime of a bearer token. @limit Access */
const DEFAULT_LIFETIME_MS = 30 * 86_400_000;
const MAX_DESCRIPTION = 256;

/** The claims of GitHub and GitLab that lead from an audit event to the job. */
const AUDITED_CLAIMS = [
  ...["iss", "sub", "jti", "ref", "sha"],
  ...["repository", "actor", "run_id", "project_path", "user_login", "job_id"],
];

function orderOf({ state }: Context, request: CreateTokenRequest, maxMs: number): TokenOrder {
  const { ttl, role, clusters } = request;
  const [account, description] = [getAccount(state, request.account), request.description.trim()];
  const problems: string[] = [];
  const refuse = (field: string, rule: string, value?: unknown): void =>
    void problems.push(`${field} ${rule}${value === undefined ? "" : `: got "${value}"`}`);
  if (account.kind !== "service") refuse("account", "must be a service account", account.identity);
  const lifetimeMs = ttl.trim() === ""
    ? Math.min(DEFAULT_LIFETIME_MS, maxMs)
    : (parseDuration(ttl.slice(0, 64)) ?? NaN) * 1000;
  if (!(lifetimeMs >= 1000 && lifetimeMs <= maxMs)) {
    const most = `${printDuration(maxMs / 1000)} (auth.maxServiceKeyLifetime)`;
    refuse("ttl", `must be a duration from 1s to ${most}`, ttl.slice(0, 64));
  }
  if (description.length > MAX_DESCRIPTION || /\p{Cc}/u.test(description)) {
    refuse("description", `must be one line of at most ${MAX_DESCRIPTION} characters`);
  }
  checkTokenScope(request, refuse);
  if (problems.length === 0) return { account, lifetimeMs, role, clusters, description, rule: "" };
  throw new CodedError("invalidArgument", `Cannot create a token: ${problems.join("; ")}`);
}

function eventOf(type: "create" | "destroy", info: TokenInfo, more = {}): AuditAction {
  const { id, account, role, clusters, description, rule } = info;
  const expiration = Number(info.expiration?.seconds);
  const details = { bearer: { account, role, clusters, description, rule, expiration, ...more } };
  return { type, resourceType: PublicKey.type, resourceId: id, details };
}

async function revoke({ state, clock, authorizer }: Context, call: Caller, given: string) {
  const caller = authorizer.principalOf(call);
  // Whoever finds a leaked token has the token, and not its ID.
  const id = isBearerToken(given) ? tokenIdOf(given) : given.toLowerCase();
  const key = peekResource(state, PublicKey, id);
  if (key?.spec.bearer === undefined || caller.role !== "Admin" && caller.keyId !== id) {
    throw new CodedError(
      "notFound",
      'Cannot revoke the token: it is not in "batuta ctl serviceaccount token list", or you are not an Admin',
    );
  }
  const info = describeToken(state, key, clock.nowMs());
  await revokeKey(state, id);
  authorizer.audit(call, caller, eventOf("destroy", info));
  return {};
}

/** Creates the service. `methods.ts` has the role that each method needs. */
export function createBearerTokenService(context: Context, maxLifetimeMs: number): Service {
  const { state, clock, authorizer } = context;
  const findRule = createRuleFinder(state, clock);
  // The jobs of a pipeline start together, and runners share addresses.
  const limit = createLimit(clock, "token exchanges", { burst: 60, everyMs: 1000 });
  return implementStrictService(TokenService, {
    async create(request, call) {
      const order = orderOf(context, request, maxLifetimeMs);
      const issued = await storeToken(state, order, clock.nowMs());
      authorizer.audit(call, authorizer.principalOf(call), eventOf("create", issued.info));
      return issued;
    },
    list({ account }) {
      const own = account === "" ? {} : { [LABEL_USER_ID]: getAccount(state, account).userId };
      const tokens = listResources(state, PublicKey, own)
        .filter(({ metadata, spec }) => spec.bearer && metadata.phase === "running")
        .filter((key) => !hasLostRule(key, (name) => peekResource(state, TokenExchangeRule, name)))
        .map((key) => describeToken(state, key, clock.nowMs()))
        .sort((a, b) =>
          a.account.localeCompare(b.account) ||
          Number(a.expiration?.seconds) - Number(b.expiration?.seconds)
        );
      return { tokens };
    },
    revoke: ({ id }, call) => revoke(context, call, id.trim()),
    async exchange(request, call) {
      limit(sourceOf(call.remoteAddress));
      const reasons: string[] = [];
      const { rule, account, claims } = await findRule(request, reasons).catch((error: Error) => {
        const refusal = { full_method_name: call.path, reason: error.message, rules: reasons };
        authorizer.audit(call, undefined, { type: "refusal", details: { refusal } });
        throw error;
      });
      const issued = await storeToken(state, {
        account,
        role: rule.spec.role,
        clusters: rule.spec.clusters,
        lifetimeMs: Math.min(lifetimeMsOf(rule.spec), maxLifetimeMs),
        description: String(claims.sub ?? "").slice(0, MAX_DESCRIPTION),
        rule: rule.metadata.id,
      }, clock.nowMs());
      const job = Object.fromEntries(AUDITED_CLAIMS.map((name) => [name, claims[name]]));
      const principal = { ...account, keyId: issued.info.id };
      authorizer.audit(call, principal, eventOf("create", issued.info, { claims: job }));
      return issued;
    },
  });
}
