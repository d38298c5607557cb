// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Access page: users, service accounts, tokens, the access policy and a permission check. @module */

import { IdentityStatus, ServiceAccountStatus } from "../../../resources/auth/accounts.ts";
import { kindOf, nameOf } from "../../../resources/auth/names.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Tabs } from "../../core/parts/tabs.tsx";
import { PermissionCheck } from "./check.tsx";
import { InviteDialog, UsersTab } from "./users.tsx";
import { PolicyRules } from "./policy.tsx";
import { KeyDialog, ServiceAccounts } from "./service_accounts.tsx";
import { TokenDialog, Tokens } from "./tokens.tsx";

/** Renders the Access page. */
export function AccessScreen() {
  const { identity } = usePermissions();
  const [dialog, setDialog] = useParam("dialog");
  const [tab, setTab] = useParam("tab", "people");
  const accounts = useResources(IdentityStatus);
  const people = mapRemote(
    accounts,
    (all) => all.filter(({ metadata }) => kindOf(metadata.id) === "user"),
  );
  const programs = useResources(ServiceAccountStatus);
  const close = (): void => setDialog("");
  const invite: Action = {
    label: "Invite user",
    needs: "Admin",
    run: () => {
      setTab("people");
      setDialog("person");
    },
  };
  const enrol: Action = {
    label: "Create service account",
    needs: "Admin",
    run: () => {
      setTab("programs");
      setDialog("program");
    },
  };
  const issue: Action = { label: "Create token", needs: "Admin", run: () => setDialog("token") };
  const [other, main] = tab === "tokens"
    ? [enrol, issue]
    : tab === "programs"
    ? [invite, enrol]
    : [enrol, invite];
  const names = programs.value?.flatMap(({ metadata: { id } }) =>
    kindOf(id) === "provider" ? [] : nameOf(id)
  );
  return (
    <Page
      title="Access"
      help="access/users-and-sso#roles"
      summary="Users, service accounts and their permissions"
      actions={[other, { ...main, kind: "primary", icon: "plus" }]}
    >
      {identity === "anonymous" && (
        <Notice tone="changing" title="Authentication is disabled">
          Accounts and keys are stored, but take effect only when auth.enabled is true in the server
          configuration.
        </Notice>
      )}
      <Tabs
        tabs={[
          {
            id: "people",
            label: "Users",
            count: people.value?.length,
            render: () => <UsersTab of={people} />,
          },
          {
            id: "programs",
            label: "Service accounts",
            count: programs.value?.length,
            render: () => <ServiceAccounts of={programs} />,
          },
          { id: "tokens", label: "Tokens", render: () => <Tokens /> },
          { id: "policy", label: "Policy", render: () => <PolicyRules /> },
          {
            id: "check",
            label: "Check permissions",
            render: () => <PermissionCheck accounts={accounts} />,
          },
        ]}
      />
      {dialog === "person" && <InviteDialog onClose={close} />}
      {dialog === "program" && <KeyDialog onClose={close} />}
      {dialog === "token" && names && <TokenDialog accounts={names} onClose={close} />}
    </Page>
  );
}
