// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the rules of the access policy that name an account, at its creation and deletion. @module */

import { describeCreation, describeDeletion } from "../../../access/policy/named_rules.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import { confirm, type ConfirmOptions, showBeforeQuestion, willAsk } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";

/** The option `--inherit-access`. */
export interface InheritOptions extends ConnectOptions {
  readonly inheritAccess?: boolean;
}

/** A caller who may not read the policy may not manage accounts either, which the next call says. */
function readPolicy(options: ConnectOptions): Promise<Resource<typeof AccessPolicy> | undefined> {
  return withState(options, (state) => findResource(state, AccessPolicy, ACCESS_POLICY_ID))
    .catch((error) => {
      if (codeOf(error) !== "permissionDenied") throw error;
      return undefined;
    });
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

/** Shows what the deletion of an account does to the policy, and asks. */
export async function confirmDeletion(
  name: string,
  question: string,
  options: ConnectOptions & ConfirmOptions,
): Promise<void> {
  const rules = describeDeletion(await readPolicy(options), "users", name);
  if (rules.length > 0) showBeforeQuestion(rules.join("\n"), options);
  await confirm({ question }, options);
}
