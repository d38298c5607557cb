// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists and registers infrastructure providers, which provision machines automatically. @module */

import { useState } from "react";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { isProviderId, PROVIDER_PREFIX } from "../../../resources/auth/names.ts";
import { LABEL_STATIC_PROVIDER } from "../../../resources/labels.ts";
import {
  InfraProvider,
  InfraProviderCombinedStatus,
} from "../../../resources/provider/infra_provider.ts";
import { ControllerWait, LABEL_ITEM_TYPE } from "../../../resources/system/controller_wait.ts";
import { pathOf } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Select, TextField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link } from "../../core/parts/text.tsx";
import type { Plan } from "../../core/preview/proposal.ts";
import { creation } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { keyPlan, LIFETIMES } from "../access/key_step.tsx";
import { FormDialog } from "../../core/preview/form_dialog.tsx";
import { joinTransportOf } from "../../../resources/link/join_transport.ts";

type Provider = Resource<typeof InfraProviderCombinedStatus>;

function stateOf({ spec: { health } }: Provider) {
  if (!health?.connected) return <Badge tone="offline">not connected</Badge>;
  return health.error
    ? <Badge tone="attention">failing</Badge>
    : <Badge tone="running">connected</Badge>;
}

/** Renders the Providers tab. */
export function Providers() {
  const providers = useResources(InfraProviderCombinedStatus);
  const registered = useResources(InfraProvider).value;
  const waits =
    useResources(ControllerWait, { labels: { [LABEL_ITEM_TYPE]: InfraProvider.type } }).value;
  const [isAdding, setAdding] = useState(false);
  const columns: Column<Provider>[] = [
    {
      title: "ID",
      cell: ({ metadata: { id } }) => <Link to={pathOf(refOf(InfraProvider, id))}>{id}</Link>,
    },
    { title: "Name", cell: ({ spec }) => `${spec.name} ${spec.version}` },
    {
      title: "Kind",
      width: 90,
      cell: ({ metadata, spec }) =>
        LABEL_STATIC_PROVIDER in metadata.labels ? "static" : spec.health?.initialized && "dynamic",
    },
    {
      title: "Join",
      width: 90,
      cell: ({ metadata }) =>
        joinTransportOf(registered?.find((each) => each.metadata.id === metadata.id)),
    },
    { title: "State", width: 140, cell: stateOf },
    {
      title: "Reason",
      width: 240,
      grow: 4,
      cell: ({ metadata, spec }) =>
        waits?.find((wait) => wait.spec.itemId === metadata.id)?.spec.reason ??
          (spec.health?.error || spec.joinWarning),
    },
  ];
  return (
    <Card
      title="Providers"
      help="machines/providers"
      flush={Boolean(providers.value?.length)}
      actions={[{
        label: "Add provider",
        kind: "primary",
        needs: "Admin",
        run: () => setAdding(true),
      }]}
    >
      <Load
        of={providers}
        what="providers"
        needs="Reader"
        empty={
          <Empty title="No provider yet">
            An infrastructure provider creates virtual machines on demand, or boots and wipes bare
            metal.
          </Empty>
        }
      >
        {(rows) => (
          <Table
            label="Providers"
            rows={rows}
            idOf={({ metadata }) => metadata.id}
            columns={columns}
          />
        )}
      </Load>
      {isAdding && <ProviderDialog onClose={() => setAdding(false)} />}
    </Card>
  );
}

function ProviderDialog({ onClose }: { onClose(): void }) {
  const [typed, setTyped] = useState("");
  const [ttl, setTtl] = useState("8760h");
  const id = typed.trim();
  const error = id !== "" && !isProviderId(id) &&
    'Use up to 63 lowercase letters and digits, with "-" between them';
  const plan = (): Plan => {
    const key = keyPlan(PROVIDER_PREFIX + id, ttl);
    return {
      ...key,
      // A new provider has no other keys.
      notes: key.notes?.slice(0, 1),
      steps: [creation(InfraProvider, id, { spec: {} }), ...key.steps],
      command: ctl("provider", "create", id, "--ttl", ttl),
    };
  };
  return (
    <FormDialog
      title="Add provider"
      onClose={onClose}
      needs="Admin"
      disabled={error}
      proposal={() => ({ title: `Add provider ${id}`, plan })}
    >
      <TextField
        label="ID"
        required
        value={typed}
        onChange={setTyped}
        error={error}
        hint="Must match the ID that the provider is started with."
      />
      <Select label="Key valid for" value={ttl} onChange={setTtl} options={LIFETIMES} />
    </FormDialog>
  );
}
