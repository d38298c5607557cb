// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Tokens tab: lists, creates and renews join tokens without showing their secrets. @module */

import { bytesToHex } from "@noble/hashes/utils.js";
import { type ReactNode, useState } from "react";
import {
  ANNOTATION_FOR_MACHINES,
  ANNOTATION_MAX_USES,
  ANNOTATION_USES,
} from "../../../resources/labels.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import {
  expiryMs,
  limitsOf,
  tokenFingerprint,
  tokenStateOf,
} from "../../../resources/link/join_token_terms.ts";
import { useHost, useParam } from "../../core/hooks/host.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { type Action, Menu } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, Select, TextArea, TextField } from "../../core/parts/form.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { creation } from "../../core/preview/steps.ts";
import { itemsOf } from "../../core/text/matching.ts";
import { compareNames } from "../../core/text/order.ts";
import { ctl } from "../../core/text/safe.ts";
import { count, formatNumber } from "../../core/text/format.ts";
import { LIFETIMES } from "../access/key_step.tsx";
import { expiryIn, tokenPlan, type TokenStatus } from "./token_plans.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

const TTLS = [...LIFETIMES, { value: "never", label: "No expiry" }];

function limitWords({ metadata }: TokenStatus): string {
  const { maxUses, machines } = limitsOf(metadata);
  return [
    maxUses && `${metadata.annotations[ANNOTATION_USES] ?? 0} of ${maxUses} used`,
    machines && count(machines.length, "UUID"),
  ].filter(Boolean).join(", ") || "none";
}

const COLUMNS: readonly Column<TokenStatus>[] = [
  {
    title: "Name",
    width: 150,
    grow: 2,
    cell: ({ spec }) => spec.name,
    sort: ({ spec }) => spec.name,
  },
  {
    title: "State",
    width: 150,
    sort: tokenStateOf,
    cell: (token) => (
      <Badge tone={tokenStateOf(token) === "active" ? "running" : "offline"}>
        {tokenStateOf(token) + (token.spec.isDefault ? ", default" : "")}
      </Badge>
    ),
  },
  {
    title: "Fingerprint",
    isSpare: true,
    width: 150,
    cell: ({ metadata }) => <Text mono value={tokenFingerprint(metadata.id)} />,
  },
  {
    title: "Expires",
    width: 100,
    cell: ({ spec }) => spec.expirationTime ? <Time ms={expiryMs(spec)} /> : "never",
  },
  { title: "Limit", isSpare: true, cell: limitWords },
  {
    title: "Machines",
    isSpare: true,
    width: 90,
    cell: ({ spec }) => formatNumber(Number(spec.useCount)),
  },
];

/** Renders the Tokens tab. */
export function JoinTokens({ tokens }: { tokens: readonly TokenStatus[] }) {
  const propose = usePropose();
  const { navigate } = useHost();
  const [dialog, show] = useState<ReactNode>();
  const close = (): void => show(undefined);
  const actionsOf = (token: TokenStatus): Action[] => {
    const { metadata: { id }, spec: { name, isDefault } } = token;
    const action = (label: string, verb: Parameters<typeof tokenPlan>[1]): Action => ({
      label,
      needs: "Operator",
      run: () => propose({ title: `${label}: ${name}`, verb: label, plan: tokenPlan(id, verb) }),
    });
    return [
      { label: "Get an image", run: () => navigate(`/add?token=${tokenFingerprint(id)}`) },
      {
        label: "Renew",
        needs: "Operator",
        run: () => show(<RenewDialog token={token} onClose={close} />),
      },
      {
        ...action("Make default", "make-default"),
        disabled: isDefault && "This token is already the default",
      },
      tokenStateOf(token) === "revoked"
        ? action("Unrevoke", "unrevoke")
        : action("Revoke", "revoke"),
      {
        ...action("Delete", "delete"),
        kind: "danger",
        disabled: isDefault && "Make another token the default first",
      },
    ];
  };
  return (
    <Card
      title="Join tokens"
      help="machines/boot-media#join-tokens"
      flush
      summary="Anyone with a join token can add machines."
      actions={[{
        label: "Create token",
        kind: "primary",
        needs: "Operator",
        run: () => show(<CreateDialog onClose={close} />),
      }]}
    >
      <Table
        label="Join tokens"
        rows={tokens.toSorted((a, b) => compareNames(a.spec.name, b.spec.name))}
        idOf={({ metadata }) => metadata.id}
        columns={[...COLUMNS, {
          title: "",
          grow: 0,
          cell: (token) => <Menu label="Actions" actions={actionsOf(token)} />,
        }]}
      />
      {dialog}
    </Card>
  );
}

function RenewDialog(
  { token: { metadata, spec }, onClose }: { token: TokenStatus; onClose(): void },
) {
  const [ttl, setTtl] = useState("720h");
  const title = `Renew: ${spec.name}`;
  return (
    <FormDialog
      title={title}
      onClose={onClose}
      needs="Operator"
      proposal={() => ({ plan: tokenPlan(metadata.id, "renew", ttl) })}
    >
      <Select
        label="Valid for"
        hint="From now on."
        value={ttl}
        onChange={setTtl}
        options={TTLS}
      />
    </FormDialog>
  );
}

function CreateDialog({ onClose }: { onClose(): void }) {
  const propose = usePropose();
  const [, choose] = useParam("token");
  const [name, setName] = useState("");
  const [ttl, setTtl] = useState("720h");
  const [typedUses, setUses] = useState("");
  const [typedMachines, setMachines] = useState("");
  const submit = (): void => {
    const [uses, machines] = [typedUses.trim(), itemsOf(typedMachines)];
    const secret = bytesToHex(crypto.getRandomValues(new Uint8Array(24)));
    const annotations = {
      ...uses && { [ANNOTATION_MAX_USES]: uses },
      ...machines[0] && { [ANNOTATION_FOR_MACHINES]: machines.join(",") },
    };
    const plan: Plan = {
      steps: [
        creation(JoinToken, secret, { spec: { name: name.trim(), ...expiryIn(ttl) }, annotations }),
      ],
      follow: [],
      secrets: { [secret]: tokenFingerprint(secret) },
      notes: [
        "Boot media, kernel arguments and the partial configuration on this page will use the new token.",
      ],
      command: ctl(
        "jointoken",
        "create",
        "--ttl",
        ttl,
        ...uses ? ["--uses", uses] : [],
        ...machines.map((id) => `--machine=${id}`),
        "--",
        name.trim(),
      ),
    };
    propose({
      title: `Create token: ${name}`,
      verb: "Create",
      plan: () => plan,
      onApplied: () => choose(tokenFingerprint(secret)),
      onDone: onClose,
    });
  };
  return (
    <Dialog title="Create token" onClose={onClose}>
      <Form needs="Operator" onSubmit={submit}>
        <TextField label="Name" required value={name} onChange={setName} />
        <Select label="Valid for" value={ttl} onChange={setTtl} options={TTLS} />
        <TextField
          label="Uses"
          value={typedUses}
          onChange={setUses}
          hint="The number of machines that can join with the token. Leave empty for no limit."
        />
        <TextArea
          label="Only for these UUIDs"
          rows={2}
          value={typedMachines}
          onChange={setMachines}
          hint="Leave empty to allow any machine."
        />
      </Form>
    </Dialog>
  );
}
