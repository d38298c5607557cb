// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans changes of roles, and refuses one that would overwrite another user's change. @module */

import { accessReader, describeOtherAccess, withMember } from "../../../access/policy/members.ts";
import { describeCreation } from "../../../access/policy/named_rules.ts";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { ACCESS_POLICY_ID, AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { IdentityStatus } from "../../../resources/auth/accounts.ts";
import { isEmail, kindOf, nameOf } from "../../../resources/auth/names.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import type { Api } from "../../core/connection/api.ts";
import { describeConflicts, mergeEdits } from "../../core/preview/merge.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call, creation, update } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";

/** What each role allows a member of a cluster. */
export const ROLE_HINTS: Readonly<Record<string, string>> = {
  Reader: "Can view this cluster, its machines and their logs, but not its patches.",
  Operator: "Can change and delete this cluster. Is in its Kubernetes group system:masters.",
  Admin: "An Operator who can also get the cluster's break-glass credentials, if they are enabled.",
};

function listConflicts(held: string, chosen: string, present: string): string[] {
  return describeConflicts(mergeEdits({ role: held }, { role: chosen }, { role: present }));
}

/** The problem if an account has neither the role that the form opened with, nor the chosen one. */
export async function findRoleConflicts(
  api: Api,
  identity: string,
  held: string,
  role: string,
): Promise<string[]> {
  const account = await api.find(IdentityStatus, identity);
  return listConflicts(held, role, account?.spec.role ?? held);
}

/**
 * Plans a membership; the role "None" ends it.
 *
 * @param held The role as a member that the page showed, if any.
 */
export async function planMember(
  api: Api,
  cluster: string,
  identity: string,
  held: Role | undefined,
  role: Role,
): Promise<Plan> {
  const name = nameOf(identity);
  const stored = await api.find(AccessPolicy, ACCESS_POLICY_ID);
  const account = await api.find(IdentityStatus, identity);
  const isNew = account === undefined && role !== "None";
  if (isNew && (kindOf(identity) !== "user" || !isEmail(identity))) {
    return { steps: [], problems: [`"${name}" is neither an account nor an e-mail address.`] };
  }
  const inherited = isNew ? describeCreation(stored?.spec, name) : [];
  if (inherited.length > 0) {
    const advice =
      "Remove the name from the access policy, or invite the user on the Access page first.";
    return { steps: [], problems: [[...inherited, advice].join(" ")] };
  }
  const subject = { identity, labels: account?.metadata.labels ?? {} };
  const { member } = accessReader(stored?.spec, cluster)(subject);
  const problems = held === undefined && member !== undefined
    ? [`${name} is already a member of ${cluster}, as ${member}. Choose "Change role" in its row.`]
    : listConflicts(held ?? "None", role, member ?? "None");
  if (problems.length > 0) return { steps: [], problems };
  const spec = withMember(stored?.spec, { name: identity, cluster, role });
  const access = accessReader(spec, cluster)(subject);
  const createUser = call(
    `Create the account of ${name}, with no role on other clusters`,
    async (api) =>
      void await api.client(ManagementService).createUser({
        email: identity,
        role: "None",
        // The only rule for this name is the membership that this plan has just written.
        inheritAccess: true,
      }),
  );
  const group = kindOf(identity) === "user" ? "user" : "serviceaccount";
  return {
    steps: [
      stored
        ? update(AccessPolicy, stored, { spec })
        : creation(AccessPolicy, ACCESS_POLICY_ID, { spec }),
      ...isNew ? [createUser] : [],
    ],
    notes: [
      ROLE_HINTS[role] ?? "The change takes effect immediately, also for open streams.",
      ...describeOtherAccess(access, account?.spec.role ?? "None", role)
        .map((text) => `${name} still ${text}.`),
      ...isNew ? ["Without SSO, send the new user a one-time link from the Access page."] : [],
    ],
    command: ctl(group, isNew ? "create" : "set-role", name, "--role", role, "--cluster", cluster),
  };
}
