// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Members tab of a cluster: who has access to it, and why. It edits the access policy. @module */

import { useMemo, useState } from "react";
import {
  accessReader,
  type ClusterAccess,
  listMembers,
  MEMBER_ROLES,
} from "../../../access/policy/members.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { IdentityStatus } from "../../../resources/auth/accounts.ts";
import { identityOf, kindOf, nameOf } from "../../../resources/auth/names.ts";
import { findRole, higherRole, type Role } from "../../../resources/auth/roles.ts";
import { both } from "../../core/connection/remote.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { type Action, Menu } from "../../core/parts/button.tsx";
import { Select, TextField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Section } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { matching } from "../../core/text/matching.ts";
import { planMember, ROLE_HINTS } from "./role_plans.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

type Account = Resource<typeof IdentityStatus>;
type Policy = Resource<typeof AccessPolicy>;

interface Row extends ClusterAccess {
  readonly identity: string;
  /** Its role on the whole server; absent without an account. */
  readonly own: Role | undefined;
}

function roleOf({ own = "None", member = "None", rules }: Row): Role {
  return [member, ...rules.map(({ role }) => role)].reduce(higherRole, own);
}

function sourcesOf({ own, member, rules }: Row): string {
  return [
    member && `member (${member})`,
    ...rules.map(({ number, role }) => `policy rule ${number} (${role})`),
    own === undefined ? "has no account" : own !== "None" && `all clusters (${own})`,
  ].filter(Boolean).join(", ");
}

/** Members come first. Providers have no access to clusters. */
function listRows(cluster: string, accounts: readonly Account[], policy?: Policy): Row[] {
  const accessOf = accessReader(policy?.spec, cluster);
  const known = new Map(accounts.map((account) => [account.metadata.id, account]));
  return [...new Set([...listMembers(policy?.spec, cluster), ...known.keys()])]
    .filter((identity) => kindOf(identity) !== "provider")
    .map((identity): Row => {
      const { metadata, spec } = known.get(identity) ?? {};
      const own = spec && (findRole(spec.role) ?? "None");
      return { identity, own, ...accessOf({ identity, labels: metadata?.labels ?? {} }) };
    })
    .filter((row) => row.member !== undefined || row.rules.length > 0 || roleOf(row) !== "None");
}

/** Renders the tab. */
export function MembersTab({ cluster }: { cluster: string }) {
  const remote = both(useResources(IdentityStatus), useResources(AccessPolicy));
  return (
    <Load of={remote} what="the members" needs="Admin">
      {([accounts, [policy]]) => <Members cluster={cluster} accounts={accounts} policy={policy} />}
    </Load>
  );
}

function Members(
  { cluster, accounts, policy }: {
    cluster: string;
    accounts: readonly Account[];
    policy: Policy | undefined;
  },
) {
  const propose = usePropose();
  const [chosen, choose] = useState<Row | "new">();
  const rows = useMemo(() => listRows(cluster, accounts, policy), [cluster, accounts, policy]);
  const disabled = usePermissions().identity === "anonymous" && "Members require auth.enabled";
  const actionsOf = (row: Row): Action[] => [
    { label: "Change role", needs: "Admin", run: () => choose(row) },
    {
      label: "Remove",
      kind: "danger",
      needs: "Admin",
      disabled: row.member === undefined && "It is no member: change its access on the Access page",
      run: () =>
        propose({
          title: `Remove ${nameOf(row.identity)} from ${cluster}`,
          verb: "Remove",
          plan: (api) => planMember(api, cluster, row.identity, row.member, "None"),
        }),
    },
  ];
  const columns: Column<Row>[] = [
    { title: "Account", width: 130, grow: 2, cell: (row) => <Text value={nameOf(row.identity)} /> },
    { title: "Role", width: 72, cell: roleOf },
    { title: "Granted as", grow: 2, isSpare: true, cell: sourcesOf },
    {
      title: "",
      width: 112,
      grow: 0,
      cell: (row) => <Menu label="Actions" actions={actionsOf(row)} />,
    },
  ];
  return (
    <Section
      title="Members"
      summary="Everyone with access to this cluster. The highest role applies."
      actions={[{ label: "Add member", needs: "Admin", disabled, run: () => choose("new") }]}
    >
      {rows.length > 0 && (
        <Table
          label="Members"
          rows={rows}
          idOf={({ identity }) => identity}
          columns={columns}
        />
      )}
      {chosen && (
        <MemberDialog
          cluster={cluster}
          row={chosen === "new" ? undefined : chosen}
          names={accounts.map(({ metadata }) => nameOf(metadata.id))}
          onClose={() => choose(undefined)}
        />
      )}
    </Section>
  );
}

function MemberDialog(
  { cluster, row, names, onClose }: {
    cluster: string;
    row: Row | undefined;
    names: readonly string[];
    onClose(): void;
  },
) {
  const [typed, setTyped] = useState("");
  const [role, setRole] = useState<Role>(row?.member ?? "Reader");
  // Mail programs copy an address as "Name <address>".
  const identity = row?.identity ?? identityOf(/<([^<>]*)>\s*$/.exec(typed)?.[1] ?? typed);
  const title = `Role of ${nameOf(identity)} on ${cluster}`;
  return (
    <FormDialog
      title={row ? title : "Add member"}
      onClose={onClose}
      needs="Admin"
      disabled={role === row?.member && "Choose another role"}
      proposal={() => ({
        title,
        plan: (api) => planMember(api, cluster, identity, row?.member, role),
      })}
    >
      {!row && (
        <TextField
          label="E-mail address or service account"
          required
          value={typed}
          onChange={setTyped}
          suggestions={names.filter(matching(typed)).slice(0, 50)}
          hint="A new address gets an account without a role on other clusters."
        />
      )}
      <Select
        label="Role"
        value={role}
        options={MEMBER_ROLES}
        onChange={(word) => setRole(findRole(word) ?? "Reader")}
        hint={ROLE_HINTS[role]}
      />
    </FormDialog>
  );
}
