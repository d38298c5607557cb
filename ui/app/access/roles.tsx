// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form field and dialog for selecting the role of an account. @module */

import { useState } from "react";
import { nameOf } from "../../../resources/auth/names.ts";
import type { Api } from "../../core/connection/api.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Checkbox, Select } from "../../core/parts/form.tsx";
import { INHERIT_LABEL } from "./named_rules.ts";
import { planRole, ROLE_DESCRIPTIONS } from "./account_plans.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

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
  const plan = (api: Api) => planRole(api, identity, { held, role, isOwn });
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
