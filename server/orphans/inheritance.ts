// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds what a new cluster would get from a deleted one of the same name. @module */

import { expiryOf } from "../../access/accounts/keys.ts";
import { findOrphanedCluster, findPolicy } from "../../access/accounts/orphans.ts";
import { membershipOf } from "../../access/policy/members.ts";
import { describeRule, rulesNaming, splitAtDeletion } from "../../access/policy/named_rules.ts";
import type { Risk } from "../../controllers/safety/risk_decision.ts";
import { sh } from "../../lib/base/shell.ts";
import { listedNames } from "../../lib/base/words.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { listResources, selectionOf, type StateView } from "../../lib/cosi/typed.ts";
import { PublicKey } from "../../resources/auth/accounts.ts";
import { nameOf } from "../../resources/auth/names.ts";
import { isOrphanedSecret } from "../../resources/auth/orphaned_access.ts";
import { TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { clustersOf } from "../../resources/auth/token_scope.ts";
import { EtcdBackupKey } from "../../resources/backup/etcd_backups.ts";
import { ConfigSecret, secretNameOf } from "../../resources/config/config_secret.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { RiskReason } from "../../resources/reasons/risk.ts";

const MAX_LISTED = 20;

/** The write-only secrets under a cluster's name. */
export function secretsOf(state: StateView, cluster: string): Metadata[] {
  return state.snapshot(ConfigSecret, selectionOf({ [LABEL_CLUSTER]: cluster }))
    .map(({ metadata }) => metadata);
}

/** The secrets that are still as a deleted cluster has left them. */
export function orphanedSecretsOf(state: StateView, cluster: string): Metadata[] {
  const left = findOrphanedCluster(state, cluster);
  return secretsOf(state, cluster).filter((secret) => isOrphanedSecret(left, secret));
}

/** The UUIDs of the clusters with this name whose backups the server can restore. */
export function restorableUuidsOf(state: StateView, cluster: string): string[] {
  return listResources(state, EtcdBackupKey)
    .flatMap(({ metadata, spec }) => spec.cluster === cluster ? metadata.id : []);
}

/** The valid tokens and the TokenExchangeRules that are limited to clusters. */
export function listTokenScopes(
  state: StateView,
  nowMs: number,
): { readonly text: string; readonly clusters: readonly string[] }[] {
  return [
    ...listResources(state, TokenExchangeRule).map(({ metadata, spec }) => ({
      text: `the TokenExchangeRule ${metadata.id}`,
      clusters: clustersOf(spec),
    })),
    ...listResources(state, PublicKey).filter((key) => expiryOf(key) > nowMs).flatMap((
      { metadata, spec: { bearer, identity } },
    ) =>
      // The token of a CI job is listed with its rule.
      bearer === undefined || bearer.rule !== "" ? [] : {
        text: `the token ${metadata.id} of ${nameOf(identity?.email ?? "")}`,
        clusters: bearer.clusters,
      }
    ),
  ];
}

/** The rules and tokens that name a cluster, without the memberships that are being removed. */
export function grantsNaming(state: StateView, cluster: string, nowMs: number): string[] {
  const [policy, left] = [findPolicy(state), findOrphanedCluster(state, cluster)];
  const leaving = splitAtDeletion(policy, "clusters", cluster).removed
    .filter((rule) => left?.members.includes(membershipOf(rule)?.identity ?? ""));
  return [
    ...rulesNaming(policy?.spec, "clusters", cluster).filter((rule) => !leaving.includes(rule))
      .map(describeRule),
    ...listTokenScopes(state, nowMs).filter(({ clusters }) => clusters.includes(cluster))
      .map(({ text }) => text),
  ];
}

/**
 * The risk of creating a cluster; `undefined` if it inherits nothing.
 *
 * @param isAdmin Only Admins may read the access policy and the tokens of others.
 */
export function findInheritance(
  state: StateView,
  cluster: string,
  { nowMs, isAdmin }: { readonly nowMs: number; readonly isAdmin: boolean },
): Risk | undefined {
  if (findOrphanedCluster(state, cluster) === undefined) return undefined;
  const grants = grantsNaming(state, cluster, nowMs);
  const secrets = orphanedSecretsOf(state, cluster).map(secretNameOf);
  const inherited = [
    ...isAdmin || grants.length === 0
      ? grants
      : [`access rules or tokens, which an Admin sees in "batuta ctl doctor"`],
    ...secrets.length === 0 ? [] : [`the secrets ${listedNames(secrets, MAX_LISTED)}`],
  ];
  if (inherited.length === 0) return undefined;
  const remedies = [
    ...grants.length === 0 ? [] : ["let an Admin remove those rules and tokens"],
    ...secrets.length === 0
      ? []
      : [`set each secret again or run "${sh`batuta ctl secret delete ${cluster} NAME`}"`],
  ];
  return {
    reason: RiskReason.AccessInherited(
      `the new cluster would inherit what may belong to a deleted cluster "${cluster}": ${
        inherited.join("; ")
      }`,
    ),
    advice: `choose another name, or ${remedies.join(" and ")}`,
    isCertain: false,
    change: JSON.stringify([grants.toSorted(), secrets.toSorted()]),
  };
}
