// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Secrets tab: sets, reverts and deletes the write-only secrets of a cluster. @module */

import { useState } from "react";
import { isSecretName, SECRET_NAME_RULE } from "../../../lib/lang/secret_references.ts";
import { type SecretInfo, SecretService } from "../../../proto/gen/batuta/secret_pb.ts";
import { READS_HISTORY, useCall } from "../../core/hooks/call.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { type Action, Menu } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, TextArea, TextField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { formatList } from "../../core/text/format.ts";
import { clusterOperatorRole } from "../cluster/cluster_view.ts";
import { secretDeletion, secretWrite } from "./secret_proposals.ts";

interface DialogProps {
  readonly cluster: string;
  /** Empty for a new secret. */
  readonly existing: string;
  onClose(): void;
}

function SecretDialog({ cluster, existing, onClose }: DialogProps) {
  const propose = usePropose();
  const [[typed, setTyped], [text, setText]] = [useState(existing), useState("")];
  const name = typed.trim();
  const error = name !== "" && !isSecretName(name) && `The name ${SECRET_NAME_RULE}`;
  // A copied line often ends in a line break that is not part of the value.
  const value = text.replace(/^([^\n]*)\n$/, "$1");
  return (
    <Dialog title={existing ? `Set secret ${existing}` : "New secret"} onClose={onClose}>
      <Form
        needs={clusterOperatorRole(cluster)}
        disabled={error || name === "" && "Enter a name first" ||
          value === "" && "Enter a value first"}
        onSubmit={() => propose({ ...secretWrite(cluster, name, { value }), onApplied: onClose })}
      >
        {!existing && (
          <TextField
            label="Name"
            value={typed}
            onChange={setTyped}
            error={error}
            hint={`Patches and manifests refer to it as $(secret:${name || "NAME"}).`}
          />
        )}
        <TextArea
          label="Value"
          isSecret
          value={text}
          onChange={setText}
          hint="It can have several lines. Nobody can read it back."
        />
      </Form>
    </Dialog>
  );
}

function usersOf({ usedBy }: SecretInfo): string {
  return formatList(usedBy.map((user) => user.slice(user.indexOf("/") + 1)));
}

/** Renders the Secrets tab. */
export function SecretsTab({ id }: { readonly id: string }) {
  const propose = usePropose();
  const [edited, edit] = useState<string>();
  const list = useCall(
    (api, signal) => api.client(SecretService).list({ cluster: id }, { signal }),
    [id],
    READS_HISTORY,
  );
  const needs = clusterOperatorRole(id);
  const create: Action = { label: "New secret", needs, run: () => edit("") };
  const actionsOf = (secret: SecretInfo): Action[] => [
    { label: "Set a new value", needs, run: () => edit(secret.name) },
    {
      label: "Revert to the previous value",
      needs,
      disabled: secret.version === 1 && "It has no earlier value",
      run: () => propose(secretWrite(id, secret.name, { restoreVersion: secret.version - 1 })),
    },
    {
      label: "Delete",
      kind: "danger",
      needs,
      disabled: secret.usedBy.length > 0 && `It is used by ${usersOf(secret)}`,
      run: () => propose(secretDeletion(secret)),
    },
  ];
  const columns: Column<SecretInfo>[] = [
    { title: "Name", cell: ({ name }) => <Text value={name} mono />, grow: 2 },
    { title: "Used by", cell: (row) => usersOf(row) || "nothing", grow: 3, isSpare: true },
    { title: "Version", cell: (row) => String(row.version), width: 80, grow: 0, isSpare: true },
    { title: "Changed", cell: (row) => <Time ms={row.updatedMs} />, grow: 0, isSpare: true },
    {
      title: "",
      cell: (row) => <Menu label="Actions" actions={actionsOf(row)} />,
      width: 104,
      grow: 0,
      align: "end",
    },
  ];
  return (
    <>
      <Load
        of={mapRemote(list, ({ secrets }) => secrets)}
        what="secrets"
        needs="Operator"
        empty={
          <Empty
            icon="key"
            title="No secret yet"
            action={create}
            help="clusters/config-patches#secrets"
          >
            A secret keeps a password or a key out of patches and manifests.
          </Empty>
        }
      >
        {(rows) => (
          <Card title="Secrets" flush actions={[create]} help="clusters/config-patches#secrets">
            <Table
              label="Secrets"
              rows={rows}
              idOf={({ name }) =>
                name}
              columns={columns}
            />
          </Card>
        )}
      </Load>
      {edited !== undefined && (
        <SecretDialog
          cluster={id}
          existing={edited}
          onClose={() => edit(undefined)}
        />
      )}
    </>
  );
}
