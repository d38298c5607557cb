// SPDX-License-Identifier: AGPL-3.0-or-later

/** The doctor's check for rules, tokens and secrets whose account or cluster does not exist. @module */

import { findPolicy, readOrphans } from "../../../access/accounts/orphans.ts";
import { findAccount } from "../../../access/accounts/users.ts";
import { describeRule, listNamed, rulesNaming } from "../../../access/policy/named_rules.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID } from "../../../resources/auth/access_policy.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { grantsNaming } from "../../orphans/inheritance.ts";
import { type DoctorFacts, type Finding, findingOf } from "./finding.ts";

/** One finding for each name. Secrets that are kept for a restore go by themselves, and are none. */
export function checkOrphans({ state, nowMs }: DoctorFacts): Finding[] {
  const [policy, { clusters }] = [findPolicy(state)?.spec, readOrphans(state)];
  const report = (subject: string, left: readonly string[], commands: string[]): Finding[] =>
    left.length === 0 ? [] : [
      findingOf(DoctorReason.AccessOrphaned(`there is no ${subject} for ${left.join("; ")}`), {
        commands,
      }),
    ];
  const edit = ctl("edit", "accesspolicy", ACCESS_POLICY_ID);
  const inPolicy = listNamed(policy, "clusters");
  const names = new Set([...inPolicy, ...clusters.map(({ name }) => name)]);
  return [
    ...listNamed(policy, "users").filter((name) => !findAccount(state, name)).flatMap((name) =>
      report(`account "${nameOf(name)}"`, rulesNaming(policy, "users", name).map(describeRule), [
        edit,
      ])
    ),
    ...[...names].filter((name) => !peekResource(state, Cluster, name)).flatMap((name) => {
      const secrets = clusters.find((each) => each.name === name && each.deletedMs === 0)?.secrets
        .map((secret) => secret.name) ?? [];
      return report(`cluster "${name}"`, [
        ...grantsNaming(state, name, nowMs),
        ...secrets.map((secret) => `the secret ${secret}`),
      ], [
        ...inPolicy.includes(name) ? [edit] : [],
        ...secrets.map((secret) => ctl("secret", "delete", name, secret)),
      ]);
    }),
  ];
}
