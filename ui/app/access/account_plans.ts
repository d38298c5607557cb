// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the creation of a user, the change of a role, and the removal of an account. @module */

import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { IdentityStatus } from "../../../resources/auth/accounts.ts";
import { kindOf, nameOf } from "../../../resources/auth/names.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { deletionNotes, withInheritedRules } from "./named_rules.ts";
import { findRoleConflicts } from "./role_plans.ts";

/** A description of each assignable role. */
export const ROLE_DESCRIPTIONS: Readonly<Record<string, string>> = {
  None: "Can access only the clusters that the access policy grants.",
  Reader: "Can view clusters, machines and logs, but not patches or tokens.",
  Auditor: "Has the permissions of a Reader, and can view the audit log.",
  Operator:
    "Can change and remove clusters, machines and patches. Is in the group system:masters in Kubernetes.",
  Admin: "Has full access, including accounts, keys and the access policy.",
};

/** Plans a new user. `inheritAccess` accepts the rules that already have the user's name. */
export async function planUser(
  api: Api,
  email: string,
  role: string,
  inheritAccess: boolean,
): Promise<Plan> {
  const consent = inheritAccess ? ["--inherit-access"] : [];
  const plan = {
    steps: [
      call(
        `Create the account of ${email} with the role ${role}`,
        async (api) =>
          void await api.client(ManagementService).createUser({ email, role, inheritAccess }),
      ),
    ],
    notes: [ROLE_DESCRIPTIONS[role] ?? ""],
    command: ctl("user", "create", email, "--role", role, ...consent),
  };
  return await api.find(IdentityStatus, email)
    ? { ...plan, problems: [`${email} already has an account.`] }
    : await withInheritedRules(api, plan, email, inheritAccess);
}

/** Plans a new role for an account that the page showed with the role `held`. */
export async function planRole(
  api: Api,
  identity: string,
  { held, role, isOwn }: { readonly held: string; readonly role: string; readonly isOwn: boolean },
): Promise<Plan> {
  const [name, group] = [nameOf(identity), kindOf(identity) === "user" ? "user" : "serviceaccount"];
  return {
    steps: [
      call(
        `Change the role of ${name} from ${held} to ${role}`,
        async (api) =>
          void await api.client(ManagementService).updateUser({ email: identity, role }),
      ),
    ],
    problems: await findRoleConflicts(api, identity, held, role),
    notes: [
      ROLE_DESCRIPTIONS[role] ?? "",
      isOwn
        ? "This is your own account: you cannot undo this change yourself."
        : "The change takes effect immediately, also for open streams.",
    ],
    command: ctl(group, "set-role", name, "--role", role),
  };
}

/** Plans the removal of a user. */
export async function planUserRemoval(api: Api, email: string): Promise<Plan> {
  return {
    steps: [
      call(
        `Remove the account of ${email}`,
        async (api) => void await api.client(ManagementService).destroyUser({ email }),
      ),
    ],
    notes: [
      "The user's password, passkeys, keys, sessions and tokens stop working, and open streams are closed.",
      ...await deletionNotes(api, email),
    ],
    command: ctl("user", "delete", email),
  };
}

/** Plans the removal of a service account. */
export async function planServiceAccountRemoval(api: Api, name: string): Promise<Plan> {
  return {
    steps: [
      call(
        `Remove the service account ${name}`,
        async (api) => void await api.client(ManagementService).destroyServiceAccount({ name }),
      ),
    ],
    notes: [
      "The account's keys and tokens stop working, and its open streams are closed.",
      ...await deletionNotes(api, name),
    ],
    command: ctl("serviceaccount", "delete", name),
  };
}
