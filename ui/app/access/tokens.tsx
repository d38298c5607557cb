// SPDX-License-Identifier: AGPL-3.0-or-later

/** The "Tokens" tab: lists, creates and revokes the bearer tokens of service accounts. @module */

import { useState } from "react";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { type TokenInfo, TokenService } from "../../../proto/gen/batuta/token_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Menu } from "../../core/parts/button.tsx";
import { Select, TextField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Code, Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { formatList } from "../../core/text/format.ts";
import { itemsOf } from "../../core/text/matching.ts";
import { ctl } from "../../core/text/safe.ts";
import { LIFETIMES } from "./key_step.tsx";
import { ROLE_DESCRIPTIONS } from "./account_plans.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

const ROLES = [
  { value: "", label: "The account's role" },
  ...Object.keys(ROLE_DESCRIPTIONS).filter((role) => role !== "None"),
];

const COLUMNS: readonly Column<TokenInfo>[] = [
  { title: "Account", width: 110, cell: ({ account }) => account, sort: ({ account }) => account },
  {
    title: "Description",
    isSpare: true,
    grow: 2,
    cell: ({ description, rule }) => description || rule && `exchanged by the rule ${rule}`,
  },
  { title: "ID", isSpare: true, width: 170, cell: ({ id }) => <Text mono value={id} /> },
  {
    title: "Limited to",
    isSpare: true,
    cell: ({ role, clusters }) => [role, formatList(clusters)].filter(Boolean).join(" on "),
  },
  {
    title: "Expires",
    width: 90,
    cell: ({ expired, expiration }) =>
      expired ? <Badge tone="offline">expired</Badge> : <Time ms={instantMs(expiration)} />,
    sort: ({ expiration }) => instantMs(expiration),
  },
  {
    title: "Last used",
    isSpare: true,
    cell: ({ lastUsed }) => lastUsed ? <Time ms={instantMs(lastUsed)} /> : "never",
  },
];

function revocation({ id, account }: TokenInfo): Proposal {
  const revoke = call(
    `Revoke the token ${id}`,
    async (api) => void await api.client(TokenService).revoke({ id }),
  );
  return {
    title: `Revoke a token of ${account}`,
    verb: "Revoke",
    plan: () => ({
      steps: [revoke],
      notes: ["Requests with this token are refused from now on, and its open streams are closed."],
      command: ctl("serviceaccount", "token", "revoke", id),
    }),
  };
}

/** Renders the "Tokens" tab. */
export function Tokens() {
  const propose = usePropose();
  const tokens = useCall(
    async (api, signal) => (await api.client(TokenService).list({}, { signal })).tokens,
    [],
  );
  const menu = (token: TokenInfo) => (
    <Menu
      label="Actions"
      actions={[{
        label: "Revoke",
        kind: "danger",
        needs: "Admin",
        run: () => propose(revocation(token)),
      }]}
    />
  );
  return (
    <Load
      of={tokens}
      what="tokens"
      needs="Admin"
      empty={
        <Empty icon="key" help="access/service-accounts#bearer-tokens" title="No token yet">
          A bearer token lets curl or a script call the API as a service account.
        </Empty>
      }
    >
      {(all) => (
        <Table
          main
          label="Tokens"
          rows={all}
          idOf={({ id }) => id}
          columns={[...COLUMNS, { title: "", grow: 0, cell: menu }]}
        />
      )}
    </Load>
  );
}

type TokenRequest = Pick<TokenInfo, "account" | "role" | "clusters" | "description"> & {
  ttl: string;
};

function creationPlan(request: TokenRequest, unknown: readonly string[]): Plan {
  const { account, ttl, role, clusters, description } = request;
  const create = call(`Create a token of ${account}`, async (api) => {
    const { token } = await api.client(TokenService).create(request);
    return (
      <>
        <Notice tone="changing" title="Copy the token now: it is shown only once">
          Send it in the header “Authorization: Bearer”, or set BATUTA_TOKEN for the command line.
        </Notice>
        <Code label="Token" text={token} />
      </>
    );
  });
  return {
    steps: [create],
    notes: [
      `The token is valid for ${LIFETIMES.find(({ value }) => value === ttl)?.label}.`,
      ...unknown.map((name) => `It is limited to the cluster "${name}", which does not exist.`),
    ],
    command: ctl(
      ...["serviceaccount", "token", "create", account, "--ttl", ttl],
      ...role ? ["--role", role] : [],
      ...clusters.flatMap((name) => ["--cluster", name]),
      ...description ? ["--description", description] : [],
    ),
  };
}

/** Creates a token for one of the service accounts, by name. */
export function TokenDialog(
  { accounts, onClose }: { accounts: readonly string[]; onClose(): void },
) {
  const existing = useResources(Cluster).value?.map(({ metadata }) => metadata.id);
  const [chosen, choose] = useState<string>();
  const [description, setDescription] = useState("");
  const [role, setRole] = useState("");
  const [limit, setLimit] = useState("");
  const [ttl, setTtl] = useState("720h");
  const [account, clusters] = [chosen ?? accounts[0] ?? "", itemsOf(limit)];
  const request = { account, ttl, role, clusters, description: description.trim() };
  const unknown = clusters.filter((name) => existing?.includes(name) === false);
  const error = account === "" && "Create a service account first";
  return (
    <FormDialog
      title="Create token"
      onClose={onClose}
      needs="Admin"
      disabled={error}
      proposal={() => ({
        verb: "Create",
        plan: () => creationPlan(request, unknown),
      })}
    >
      <Select
        label="Service account"
        value={account}
        onChange={choose}
        options={accounts}
        error={error}
      />
      <TextField label="Description" value={description} onChange={setDescription} />
      <Select label="Highest role" value={role} onChange={setRole} options={ROLES} />
      <TextField
        label="Clusters"
        value={limit}
        onChange={setLimit}
        suggestions={existing}
        hint="Separated by commas. Leave empty for all that the account may use."
      />
      <Select label="Valid for" value={ttl} onChange={setTtl} options={LIFETIMES} />
    </FormDialog>
  );
}
