// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the rules of the access policy that name an account, at its creation and deletion. @module */

import { describeCreation, describeDeletion } from "../../../access/policy/named_rules.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { findResource, findResources } from "../../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import { confirm, type ConfirmOptions, showBeforeQuestion, willAsk } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { describeStoppedSources, GitSource } from "../../../resources/git_sources/git_source.ts";

/** The option `--inherit-access`. */
export interface InheritOptions extends ConnectOptions {
  readonly inheritAccess?: boolean;
}

/** A caller who may not read these resources may not manage accounts either, which the next call says. */
function ignoreDenial(error: unknown): undefined {
  if (codeOf(error) !== "permissionDenied") throw error;
}

function readPolicy(options: ConnectOptions): Promise<Resource<typeof AccessPolicy> | undefined> {
  return withState(options, (state) => findResource(state, AccessPolicy, ACCESS_POLICY_ID))
    .catch(ignoreDenial);
}

/** Shows the rules that a new account gets by its name, and returns whether the user accepts them. */
export async function acceptsRules(name: string, options: InheritOptions): Promise<boolean> {
  const { inheritAccess = false } = options;
  const policy = await readPolicy(options);
  const rules = describeCreation(policy?.spec, name);
  if (rules.length === 0) return inheritAccess;
  const asking = { yes: inheritAccess };
  showBeforeQuestion(rules.join("\n"), asking);
  if (!willAsk(asking)) return inheritAccess;
  await confirm({ question: `Create "${name}" with this access?` }, asking);
  return true;
}

/** Shows what the deletion of an account does to the policy and to git sources, and asks. */
export async function confirmDeletion(
  name: string,
  question: string,
  options: ConnectOptions & ConfirmOptions,
): Promise<void> {
  const sources = await withState(options, (state) => findResources(state, GitSource)).catch(
    ignoreDenial,
  );
  const rules = [
    ...describeDeletion(await readPolicy(options), "users", name),
    ...describeStoppedSources(sources ?? [], name),
  ];
  if (rules.length > 0) showBeforeQuestion(rules.join("\n"), options);
  await confirm({ question }, options);
}
