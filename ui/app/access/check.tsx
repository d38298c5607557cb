// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows an account's effective role on a cluster and the policy rules that grant it. Uses the same
 * code as the server's authorization.
 *
 * @module
 */

import { combineGrants, compilePolicy, withOwnRole } from "../../../access/policy/policy.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { IdentityStatus } from "../../../resources/auth/accounts.ts";
import { identityOf, kindOf, nameOf } from "../../../resources/auth/names.ts";
import { findRole, type Role, satisfies } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { both, type Remote } from "../../core/connection/remote.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { TextField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Facts, Section } from "../../core/parts/page.tsx";
import { matching } from "../../core/text/matching.ts";
import { type NumberedRule, RuleTable } from "./policy.tsx";

type Account = Resource<typeof IdentityStatus>;

const PERMISSIONS: readonly (readonly [Role, string])[] = [
  ["Reader", "View the cluster, its machines and their logs"],
  ["Operator", "Read and change its patches"],
  ["Operator", "Scale, upgrade and delete it"],
  ["Operator", "Reboot its machines and restart their services"],
];

/** Renders the "Check permissions" tab. */
export function PermissionCheck({ accounts }: { accounts: Remote<readonly Account[]> }) {
  const [[who, setWho], [cluster, setCluster]] = [useParam("who"), useParam("cluster")];
  const policies = useResources(AccessPolicy);
  const clusters = useResources(Cluster).value?.map(({ metadata }) => metadata.id) ?? [];
  const near = (names: string[], typed: string) => names.filter(matching(typed)).slice(0, 50);
  return (
    <Load of={both(accounts, policies)} what="accounts" needs="Admin">
      {([all, stored]) => (
        <>
          <div className="split">
            <TextField
              label="User or service account"
              value={who}
              onChange={setWho}
              suggestions={near(all.map(({ metadata }) => nameOf(metadata.id)), who)}
            />
            <TextField
              label="Cluster"
              value={cluster}
              onChange={setCluster}
              suggestions={near(clusters, cluster)}
            />
          </div>
          {who.trim() && cluster.trim()
            ? (
              <EffectiveRole
                identity={identityOf(who)}
                cluster={cluster.trim()}
                accounts={all}
                policy={stored.find(({ metadata }) =>
                  metadata.id === ACCESS_POLICY_ID && metadata.phase === "running"
                )?.spec}
              />
            )
            : (
              <Empty title="Check permissions on a cluster">
                Enter an account and a cluster to see the effective role and the rules that grant
                it.
              </Empty>
            )}
        </>
      )}
    </Load>
  );
}

function EffectiveRole(
  { identity, cluster, accounts, policy }: {
    identity: string;
    cluster: string;
    accounts: readonly Account[];
    policy: SpecOf<typeof AccessPolicy> | undefined;
  },
) {
  const account = accounts.find(({ metadata }) => metadata.id === identity);
  const own = findRole(account?.spec.role ?? "") ?? "None";
  const all = policy && kindOf(identity) !== "provider" ? compilePolicy(policy) : [];
  const grants = all.filter(({ hasUser, hasCluster }) =>
    hasUser({ name: identity, labels: account?.metadata.labels ?? {} }) &&
    hasCluster({ name: cluster })
  );
  const rules = grants.flatMap((grant): NumberedRule[] => {
    const rule = policy?.rules[all.indexOf(grant)];
    return rule ? [{ ...rule, number: all.indexOf(grant) + 1 }] : [];
  });
  const { role, groups } = withOwnRole(own, combineGrants(grants, cluster));
  const source = role === own
    ? "the account's own role"
    : `rule ${
      rules.filter((rule) => findRole(rule.role) === role).map(({ number }) => number).join(", ")
    }`;
  return (
    <>
      {!account && (
        <Notice tone="changing" title={`${nameOf(identity)} has no account yet`}>
          The result below is the access that a new account would get, with the role None.
        </Notice>
      )}
      <div className="cards">
        <Section title="Effective role">
          <Facts
            items={[["On this cluster", `${role}, by ${source}`], ["On the server", own], [
              "Kubernetes groups",
              groups.join(", ") || "none",
            ]]}
          />
        </Section>
        <Section title="Permissions">
          {PERMISSIONS.map(([wanted, description]) => (
            <div key={description} className="row">
              <span className="grow">{description}</span>
              {satisfies(role, wanted)
                ? <Badge tone="running">yes</Badge>
                : <Badge tone="offline">no</Badge>}
            </div>
          ))}
        </Section>
      </div>
      <Section title="Rules that apply" summary={rules.length === 0 && "none"}>
        {rules.length > 0 && <RuleTable rules={rules} />}
      </Section>
    </>
  );
}
