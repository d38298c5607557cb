// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The "Service accounts" tab: lists service accounts with one row per key, and creates keys.
 *
 * @module
 */

import { type ReactNode, useState } from "react";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { foldCase, kindOf, nameOf } from "../../../resources/auth/names.ts";
import { PublicKey, ServiceAccountStatus } from "../../../resources/auth/accounts.ts";
import type { Api } from "../../core/connection/api.ts";
import { mapRemote, type Remote } from "../../core/connection/remote.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { type Action, Menu } from "../../core/parts/button.tsx";
import { Select, TextField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { removal } from "../../core/preview/steps.ts";
import { keyPlan, LIFETIMES } from "./key_step.tsx";
import { InheritField, RoleDialog, RoleField } from "./roles.tsx";
import { planServiceAccountRemoval } from "./account_plans.ts";
import { withInheritedRules } from "./named_rules.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

type Account = Resource<typeof ServiceAccountStatus>;

interface Row {
  readonly identity: string;
  readonly role: string;
  readonly key: Account["spec"]["publicKeys"][number] | undefined;
}

const SOON_MS = 14 * 86_400_000;

function stateOf({ key }: Row) {
  const leftMs = instantMs(key?.expiration) - Date.now();
  if (leftMs <= 0) return <Badge tone="offline">{key ? "expired" : "no key"}</Badge>;
  return leftMs < SOON_MS
    ? <Badge tone="changing">expires soon</Badge>
    : <Badge tone="running">valid</Badge>;
}

const COLUMNS: readonly Column<Row>[] = [
  {
    title: "Name",
    width: 120,
    grow: 2,
    cell: ({ identity }) => nameOf(identity),
    sort: ({ identity }) => identity,
  },
  { title: "Role", isSpare: true, cell: ({ role }) => role, sort: ({ role }) => role },
  {
    title: "Key",
    isSpare: true,
    width: 150,
    cell: ({ key }) => key && <Text mono value={key.id.slice(0, 16)} />,
  },
  { title: "State", isSpare: true, cell: stateOf },
  {
    title: "Expires",
    width: 90,
    cell: ({ key }) => <Time ms={instantMs(key?.expiration)} />,
    sort: ({ key }) => instantMs(key?.expiration),
  },
  {
    title: "Last used",
    isSpare: true,
    cell: ({ key }) => key?.lastUsed ? <Time ms={instantMs(key.lastUsed)} /> : "never",
  },
];

/** Renders the "Service accounts" tab. */
export function ServiceAccounts({ of }: { of: Remote<readonly Account[]> }) {
  const propose = usePropose();
  const [dialog, show] = useState<ReactNode>();
  const close = (): void => show(undefined);
  const actionsOf = ({ identity, role, key }: Row): Action[] => {
    const name = nameOf(identity);
    const revoke = async (api: Api): Promise<Plan> => {
      const stored = await api.find(PublicKey, key?.id ?? "");
      return {
        steps: stored ? [removal(PublicKey, stored)] : [],
        notes: ["Requests signed with this key are refused from now on."],
      };
    };
    return [
      {
        label: "Add a key",
        needs: "Admin",
        run: () => show(<KeyDialog account={name} onClose={close} />),
      },
      {
        label: "Change role",
        needs: "Admin",
        disabled: kindOf(identity) === "provider" && "The role of a provider cannot be changed",
        run: () => show(<RoleDialog identity={identity} held={role} onClose={close} />),
      },
      {
        label: "Revoke this key",
        needs: "Admin",
        disabled: !key && "The account has no key",
        run: () => propose({ title: `Revoke a key of ${name}`, verb: "Revoke", plan: revoke }),
      },
      {
        label: "Remove",
        kind: "danger",
        needs: "Admin",
        run: () =>
          propose({
            title: `Remove ${name}`,
            verb: "Remove",
            plan: (api) => planServiceAccountRemoval(api, name),
          }),
      },
    ];
  };
  const rows = mapRemote(
    of,
    (all) =>
      all.flatMap(({ metadata, spec: { role, publicKeys } }) =>
        (publicKeys.length > 0 ? publicKeys : [undefined]).map((key): Row => ({
          identity: metadata.id,
          role,
          key,
        }))
      ),
  );
  return (
    <>
      <Load
        of={rows}
        what="service accounts"
        needs="Admin"
        empty={
          <Empty icon="key" help="access/service-accounts" title="No service account yet">
            Create a service account for each program that calls the API, such as a CI pipeline.
          </Empty>
        }
      >
        {(all) => (
          <Table
            main
            label="Service accounts"
            rows={all}
            idOf={({ identity, key }) => key?.id ?? identity}
            columns={[...COLUMNS, {
              title: "",
              grow: 0,
              cell: (row) => <Menu label="Actions" actions={actionsOf(row)} />,
            }]}
          />
        )}
      </Load>
      {dialog}
    </>
  );
}

/** Creates a key for an existing service account, or a new account with its first key. */
export function KeyDialog({ account, onClose }: { account?: string; onClose(): void }) {
  const [typed, setTyped] = useState("");
  const [role, setRole] = useState("Reader");
  const [ttl, setTtl] = useState("8760h");
  const [inheritAccess, setInheritAccess] = useState(false);
  const name = account ?? foldCase(typed.trim());
  const title = account ? `Add a key to ${account}` : "Create service account";
  const error = !account && name !== "" && !/^[a-z0-9][\w.-]*$/.test(name) &&
    'Use only letters, digits, ".", "_" and "-"';
  return (
    <FormDialog
      title={title}
      onClose={onClose}
      needs="Admin"
      disabled={error}
      proposal={() => ({
        async plan(api) {
          if (account) return keyPlan(name, ttl);
          return await withInheritedRules(
            api,
            keyPlan(name, ttl, role, inheritAccess),
            name,
            inheritAccess,
          );
        },
      })}
    >
      {!account && (
        <>
          <TextField label="Name" required value={typed} onChange={setTyped} error={error} />
          <RoleField value={role} onChange={setRole} />
          <InheritField value={inheritAccess} onChange={setInheritAccess} />
        </>
      )}
      <Select label="Valid for" value={ttl} onChange={setTtl} options={LIFETIMES} />
    </FormDialog>
  );
}
