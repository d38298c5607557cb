// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Users tab: lists, invites and removes user accounts. @module */

import { useState } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { SignInService } from "../../../proto/gen/batuta/sign_in_pb.ts";
import { type IdentityStatus, PublicKey } from "../../../resources/auth/accounts.ts";
import { foldCase, isEmail } from "../../../resources/auth/names.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { type Action, Menu } from "../../core/parts/button.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Checkbox, FilterField, Form, TextField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Code, Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call, removal } from "../../core/preview/steps.ts";
import { matching } from "../../core/text/matching.ts";
import { ctl } from "../../core/text/safe.ts";
import { InheritField, RoleDialog, RoleField } from "./roles.tsx";
import { signInProblems, useRecentSignIn } from "./sign_in_again.tsx";
import { planUser, planUserRemoval } from "./account_plans.ts";

type UserAccount = Resource<typeof IdentityStatus>;

const LINK_NOTE =
  "The link works once and expires after 72 hours. Anyone who opens it can sign in as this user. The server sends no email, so share the link yourself.";

function linkStep(identity: string) {
  return call(`Create a one-time link for ${identity}`, async (api) => {
    const { url } = await api.client(SignInService).createLink({ identity });
    return <Code label="One-time link" text={url} />;
  });
}

async function linkPlan(identity: string): Promise<Plan> {
  return {
    steps: [linkStep(identity)],
    problems: await signInProblems(),
    notes: [LINK_NOTE],
    command: ctl("user", "link", identity),
  };
}

async function revokeKeysPlan(api: Api, identity: string): Promise<Plan> {
  const keys = await api.list(PublicKey, { identity });
  return {
    steps: keys.map((key) => removal(PublicKey, key)),
    problems: keys.length === 0 ? [`${identity} has no key.`] : [],
    notes: ["The user has to sign in again from the CLI."],
    command: ctl("delete", "publickey", "-l", `identity=${identity}`),
  };
}

/** Renders the Users tab. */
export function UsersTab({ of }: { of: Remote<readonly UserAccount[]> }) {
  const propose = usePropose();
  const { navigate } = useHost();
  const { identity } = usePermissions();
  const [filter, setFilter] = useParam("q");
  const [afterSignIn, signInDialog] = useRecentSignIn();
  const [chosen, choose] = useState<UserAccount>();
  const admins = of.value?.filter(({ spec }) => spec.role === "Admin") ?? [];
  const actionsOf = (person: UserAccount): Action[] => {
    const { id } = person.metadata;
    const disabled = admins.length === 1 && admins[0] === person &&
      "The last Admin cannot be removed or demoted";
    return [
      { label: "Change role", needs: "Admin", disabled, run: () => choose(person) },
      { label: "Check permissions", run: () => navigate(path`/access?tab=check&who=${id}`) },
      {
        label: "One-time link",
        needs: "Admin",
        disabled: identity === "anonymous" && "Sign-in requires auth.enabled",
        run: () =>
          afterSignIn(() =>
            propose({ title: `One-time link for ${id}`, plan: () => linkPlan(id) })
          ),
      },
      {
        label: "Revoke keys",
        needs: "Admin",
        run: () =>
          propose({
            title: `Revoke the keys of ${id}`,
            verb: "Revoke",
            plan: (api) => revokeKeysPlan(api, id),
          }),
      },
      {
        label: "Remove",
        kind: "danger",
        needs: "Admin",
        disabled,
        run: () =>
          propose({
            title: `Remove ${id}`,
            verb: "Remove",
            plan: (api) => planUserRemoval(api, id),
          }),
      },
    ];
  };
  const columns: Column<UserAccount>[] = [
    {
      title: "E-mail",
      width: 130,
      grow: 2,
      cell: ({ metadata: { id } }) => (
        <strong>
          <Text value={id === identity ? `${id} (you)` : id} />
        </strong>
      ),
      sort: ({ metadata }) => metadata.id,
    },
    { title: "Role", width: 72, cell: ({ spec }) => spec.role, sort: ({ spec }) => spec.role },
    {
      title: "Last active",
      isSpare: true,
      cell: ({ spec }) => spec.lastActive ? <Time ms={Date.parse(spec.lastActive)} /> : "never",
      sort: ({ spec }) => spec.lastActive,
    },
    {
      title: "",
      width: 112,
      grow: 0,
      cell: (person) => <Menu label="Actions" actions={actionsOf(person)} />,
    },
  ];
  const matches = matching(filter);
  return (
    <Load
      of={of}
      what="accounts"
      needs="Admin"
      empty={
        <Empty icon="user" help="access/users-and-sso" title="No users yet">
          Invite a user by email address and assign a role.
        </Empty>
      }
    >
      {(rows) => (
        <>
          <div className="row">
            <FilterField label="Filter users" value={filter} onChange={setFilter} />
          </div>
          <Table
            main
            label="Users"
            rows={rows.filter(({ metadata, spec }) => matches(`${metadata.id} ${spec.role}`))}
            idOf={({ metadata }) => metadata.id}
            columns={columns}
          />
          {signInDialog}
          {chosen && (
            <RoleDialog
              identity={chosen.metadata.id}
              held={chosen.spec.role}
              onClose={() => choose(undefined)}
            />
          )}
        </>
      )}
    </Load>
  );
}

/** Creates a user account and a one-time link for setting a password or a passkey. */
export function InviteDialog({ onClose }: { onClose(): void }) {
  const propose = usePropose();
  const hasAccounts = usePermissions().identity !== "anonymous";
  const [afterSignIn, signInDialog] = useRecentSignIn();
  const [typed, setTyped] = useState("");
  const [role, setRole] = useState("Reader");
  const [wantsLink, setWantsLink] = useState(hasAccounts);
  const [inheritAccess, setInheritAccess] = useState(false);
  // Mail programs copy an address as "Name <address>".
  const email = foldCase((/<([^<>]*)>\s*$/.exec(typed)?.[1] ?? typed).trim());
  const plan = async (api: Api): Promise<Plan> => {
    if (!isEmail(email)) {
      return { steps: [], problems: [`"${typed}" is not a valid ASCII email address.`] };
    }
    const account = await planUser(api, email, role, inheritAccess);
    if (!wantsLink) return account;
    const link = await linkPlan(email);
    return {
      steps: [...account.steps, ...link.steps],
      problems: account.problems?.length ? account.problems : link.problems,
      notes: [...account.notes ?? [], ...link.notes ?? []],
      command: `${account.command}\n${link.command}`,
    };
  };
  const preview = (): void =>
    propose({ title: `Invite ${email}`, verb: "Invite", plan, onDone: onClose });
  return (
    <>
      <Dialog title="Invite user" onClose={onClose}>
        <Form
          needs="Admin"
          onSubmit={() => wantsLink ? afterSignIn(preview) : preview()}
        >
          <TextField label="E-mail address" required value={typed} onChange={setTyped} />
          <RoleField value={role} onChange={setRole} />
          <InheritField value={inheritAccess} onChange={setInheritAccess} />
          {hasAccounts && (
            <Checkbox
              label="Create a one-time link"
              value={wantsLink}
              onChange={setWantsLink}
              hint="Users who sign in with SSO need no link."
            />
          )}
        </Form>
      </Dialog>
      {signInDialog}
    </>
  );
}
