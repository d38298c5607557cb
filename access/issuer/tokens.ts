// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Issues, verifies and revokes tokens for the Kubernetes proxy. Each token has a resource, named by
 * the token's hash, that defines its permissions. A token can be listed and revoked individually,
 * and cannot be forged from the contents of the state.
 *
 * @module
 */

import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import { type Clock, earliestMs } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  createResource,
  listResources,
  peekResource,
  removeResource,
} from "../../lib/cosi/typed.ts";
import type { KubernetesTokenSpec } from "../../proto/gen/batuta/kubernetes_pb.ts";
import { LABEL_USER_ID, PublicKey } from "../../resources/auth/accounts.ts";
import { ClusterUUID } from "../../resources/cluster/cluster_identity.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { type Principal, reloadPrincipal } from "../permissions/principal.ts";
import { tokenIdOf } from "../signature/bearer.ts";
import { createSigningKey, type SigningKey } from "./signing_key.ts";

/** The ID of the only OIDC client, as written in kubeconfigs. */
export const CLIENT_ID = "native";

/** Lifetime of a user's Kubernetes token. @limit Access */
export const PERSONAL_LIFETIME_MS = 8 * 3_600_000;

/**
 * Kubernetes tokens of an account. Keeps a script that requests tokens in a loop from filling the
 * state.
 *
 * @limit Access
 */
const MAX_TOKENS_PER_ACCOUNT = 5_000;

/** A request for a token. */
export interface TokenRequest {
  readonly principal: Principal;
  readonly cluster: string;
  /** Acts as another Kubernetes user. Such a token outlasts a requesting key, but no bearer token. */
  readonly as?: { readonly user: string; readonly groups: string[]; readonly lifetimeMs: number };
  /** The nonce that the OIDC client expects in the token. */
  readonly nonce?: string | undefined;
  /** The issuer that the OIDC client expects, if it is not the advertised one. */
  readonly issuer?: string;
}

export interface TokensOptions {
  readonly state: StateCore;
  readonly clock: Clock;
  readonly issuerUrl: string;
  readonly findPrincipal: (identity: string) => Principal | undefined;
}

/** The tokens of one server. Callers must check authorization first. */
export class Tokens {
  readonly key: SigningKey = createSigningKey();
  readonly #options: TokensOptions;

  constructor(options: TokensOptions) {
    this.#options = options;
  }

  /** The UUID of a cluster. Throws `notFound`. */
  uuidOf(cluster: string): string {
    const uuid = peekResource(this.#options.state, ClusterUUID, cluster)?.spec.uuid;
    if (uuid !== undefined) return uuid;
    throw new CodedError("notFound", `There is no cluster ${JSON.stringify(cluster)}`);
  }

  /** Signs a new token and stores its resource. */
  async issue({ principal, cluster, as, nonce, issuer }: TokenRequest): Promise<string> {
    const { state, clock, issuerUrl } = this.#options;
    const { identity, userId, keyId = "", keyExpiresMs = Infinity } = principal;
    const clusterUuid = this.uuidOf(cluster);
    const labels = { [LABEL_USER_ID]: userId };
    if (listResources(state, KubernetesToken, labels).length >= MAX_TOKENS_PER_ACCOUNT) {
      throw new CodedError(
        "resourceExhausted",
        `Cannot issue a token: "${identity}" has ${MAX_TOKENS_PER_ACCOUNT} already, the maximum number of kubeconfig tokens per account; ` +
          'revoke some with "batuta ctl kubetoken revoke"',
      );
    }
    const nowMs = clock.nowMs();
    const expiresMs = as === undefined
      ? Math.min(nowMs + PERSONAL_LIFETIME_MS, keyExpiresMs)
      : nowMs + as.lifetimeMs;
    if (principal.bearer && expiresMs > keyExpiresMs) {
      throw new CodedError(
        "permissionDenied",
        "Cannot issue a kubeconfig that outlasts your bearer token, which expires at " +
          `${new Date(keyExpiresMs).toISOString()}: choose a shorter ttl`,
      );
    }
    const token = await this.key.sign({
      iss: issuer ?? issuerUrl,
      aud: CLIENT_ID,
      sub: as?.user ?? identity,
      jti: crypto.randomUUID(),
      iat: Math.floor(nowMs / 1_000),
      exp: Math.floor(expiresMs / 1_000),
      nonce,
      cluster,
    });
    const subject = as === undefined
      ? { keyId }
      : { user: as.user, groups: as.groups, keyId: principal.bearer ? keyId : "" };
    const spec = {
      cluster,
      clusterUuid,
      identity,
      userId,
      ...subject,
      // An empty value marks a token of an earlier release, whose key is unknown.
      issuerKeyId: keyId || "none",
      expiration: timestampFromMs(expiresMs),
    };
    await createResource(state, KubernetesToken, tokenIdOf(token), { spec, labels });
    if (keyId !== "" && peekResource(state, PublicKey, keyId)?.metadata.phase !== "running") {
      await this.revoke(tokenIdOf(token));
      throw new CodedError(
        "unauthenticated",
        "Cannot issue a token: the key was revoked (the login or service account key that requested this kubeconfig token)",
      );
    }
    return token;
  }

  /** The current spec and principal of a token. Throws `unauthenticated` with why it is invalid. */
  get(id: string): { readonly spec: KubernetesTokenSpec; readonly principal: Principal } {
    const { state, clock, findPrincipal } = this.#options;
    const token = peekResource(state, KubernetesToken, id);
    if (token?.metadata.phase !== "running") throw ended("is unknown, expired or revoked");
    const { spec } = token;
    const nowMs = clock.nowMs();
    const expiresMs = expiryOf(spec);
    if (expiresMs <= nowMs) throw ended(`expired at ${new Date(expiresMs).toISOString()}`);
    if (!this.#hasCluster(spec)) {
      throw ended(`is for a cluster "${spec.cluster}" that was removed`);
    }
    const account = findPrincipal(spec.identity);
    if (account?.userId !== spec.userId) throw ended("belongs to an account that was removed");
    const { keyId } = spec;
    return {
      spec,
      principal: keyId === "" ? account : reloadPrincipal(state, { ...account, keyId }, nowMs),
    };
  }

  /** The tokens that are still valid. */
  list(): readonly Resource<typeof KubernetesToken>[] {
    return listResources(this.#options.state, KubernetesToken).filter(({ metadata }) =>
      !this.#hasEnded(metadata.id)
    );
  }

  /** Revokes a token, if it exists. */
  revoke(id: string): Promise<void> {
    return removeResource(this.#options.state, KubernetesToken, id);
  }

  /**
   * Removes expired tokens and tokens of removed clusters. Tokens of missing accounts are kept:
   * otherwise one start with authentication disabled would delete all tokens.
   */
  async prune(): Promise<void> {
    const { state, clock } = this.#options;
    for (const { metadata, spec } of listResources(state, KubernetesToken)) {
      if (expiryOf(spec) <= earliestMs(clock) || !this.#hasCluster(spec)) {
        await this.revoke(metadata.id);
      }
    }
  }

  #hasCluster({ cluster, clusterUuid }: KubernetesTokenSpec): boolean {
    return peekResource(this.#options.state, ClusterUUID, cluster)?.spec.uuid === clusterUuid;
  }

  #hasEnded(id: string): boolean {
    try {
      this.get(id);
      return false;
    } catch (error) {
      if (codeOf(error) === "unauthenticated") return true;
      throw error;
    }
  }
}

/** When a token expires, in ms. */
export function expiryOf({ expiration }: KubernetesTokenSpec): number {
  return expiration === undefined ? 0 : timestampMs(expiration);
}

function ended(reason: string): CodedError {
  return new CodedError("unauthenticated", `The token ${reason}`);
}
