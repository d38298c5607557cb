// SPDX-License-Identifier: AGPL-3.0-or-later

/** The notes on the rules that name an account, for the previews of its creation and deletion. @module */

import { describeCreation, describeDeletion } from "../../../access/policy/named_rules.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import type { Api } from "../../core/connection/api.ts";
import { describeStoppedSources, GitSource } from "../../../resources/git_sources/git_source.ts";

/** The rules that a new account gets by its name. To confirm a preview with them accepts them. */
export async function creationNotes(api: Api, name: string): Promise<string[]> {
  return describeCreation((await api.find(AccessPolicy, ACCESS_POLICY_ID))?.spec, name);
}

/** What the deletion of an account does to the policy and to git sources. */
export async function deletionNotes(api: Api, name: string): Promise<string[]> {
  return [
    ...describeDeletion(await api.find(AccessPolicy, ACCESS_POLICY_ID), "users", name),
    ...describeStoppedSources(await api.list(GitSource), name),
  ];
}
