// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form field and dialog for selecting the role of an account. @module */

import { useState } from "react";
import { ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { kindOf, nameOf } from "../../../resources/auth/names.ts";
import type { Api } from "../../core/connection/api.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Checkbox, Select } from "../../core/parts/form.tsx";
import { INHERIT_LABEL } from "./named_rules.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { findRoleConflicts } from "./role_plans.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

/** A description of each assignable role. */
export const ROLE_DESCRIPTIONS: Readonly<Record<string, string>> = {
  None: "Can access only the clusters that the access policy grants.",
  Reader: "Can view clusters, machines and logs, but not patches or tokens.",
  Auditor: "Has the permissions of a Reader, and can view the audit log.",
  Operator:
    "Can change and remove clusters, machines and patches. Is in the group system:masters in Kubernetes.",
  Admin: "Has full access, including accounts, keys and the access policy.",
};

/** A role selector that describes the selected role. */
export function RoleField(props: { value: string; onChange(role: string): void }) {
  return (
    <Select
      label="Role"
      {...props}
      options={Object.keys(ROLE_DESCRIPTIONS)}
      hint={ROLE_DESCRIPTIONS[props.value]}
    />
  );
}

/** Changes the role of a user or a service account. */
export function RoleDialog(
  { identity, held, onClose }: { identity: string; held: string; onClose(): void },
) {
  const isOwn = usePermissions().identity === identity;
  const [role, setRole] = useState(held);
  const name = nameOf(identity);
  const plan = async (api: Api): Promise<Plan> => ({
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
    command: ctl(
      kindOf(identity) === "user" ? "user" : "serviceaccount",
      "set-role",
      name,
      "--role",
      role,
    ),
  });
  return (
    <FormDialog
      title={`Role of ${name}`}
      onClose={onClose}
      needs="Admin"
      disabled={role === held && "Choose another role"}
      proposal={() => ({ title: "Change the role", plan })}
    >
      <RoleField value={role} onChange={setRole} />
    </FormDialog>
  );
}

/** The user's consent, which is `--inherit-access` in the CLI. */
export function InheritField(props: { value: boolean; onChange(value: boolean): void }) {
  return (
    <Checkbox
      {...props}
      label={INHERIT_LABEL}
      hint="Needed only if the access policy already has rules for this account."
    />
  );
}
