// SPDX-License-Identifier: AGPL-3.0-or-later

/** The notes on the rules that name an account, for the previews of its creation and deletion. @module */

import { describeCreation, describeDeletion } from "../../../access/policy/named_rules.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { describeStoppedSources, GitSource } from "../../../resources/git_sources/git_source.ts";

/** The label of the consent. */
export const INHERIT_LABEL = "Inherit existing access";

/** Adds the rules that a new account gets by its name. Without consent, they are a problem. */
export async function withInheritedRules(
  api: Api,
  plan: Plan,
  name: string,
  inheritAccess: boolean,
): Promise<Plan> {
  const rules = describeCreation((await api.find(AccessPolicy, ACCESS_POLICY_ID))?.spec, name);
  if (inheritAccess || rules.length === 0) {
    return { ...plan, notes: [...plan.notes ?? [], ...rules] };
  }
  const advice = `Remove the name from the access policy, or select "${INHERIT_LABEL}".`;
  return { ...plan, problems: [...plan.problems ?? [], [...rules, advice].join(" ")] };
}

/** What the deletion of an account does to the policy and to git sources. */
export async function deletionNotes(api: Api, name: string): Promise<string[]> {
  return [
    ...describeDeletion(await api.find(AccessPolicy, ACCESS_POLICY_ID), "users", name),
    ...describeStoppedSources(await api.list(GitSource), name),
  ];
}
