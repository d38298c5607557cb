// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists machines that a static infrastructure provider has discovered, and lets an operator accept
 * or reject them.
 *
 * @module
 */

import { useState } from "react";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../../proto/gen/omni/specs_pb.ts";
import { LABEL_INFRA_PROVIDER_ID } from "../../../resources/labels.ts";
import { InfraMachine } from "../../../resources/provider/infra_machine.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { path } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Badge } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { count } from "../../core/text/format.ts";
import { decisionPlan } from "./acceptance_plan.ts";

/** Renders the list, or nothing if no machine awaits acceptance. */
export function AwaitedAcceptance() {
  const propose = usePropose();
  const [selected, select] = useState<ReadonlySet<string>>(new Set());
  const fleet = useFleet().value;
  const machines = useResources(usePermissions().may("Operator") ? InfraMachine : undefined);
  const waiting = mapRemote(
    machines,
    (all) => all.filter(({ spec }) => spec.acceptanceStatus !== Acceptance.ACCEPTED),
  );
  if (!waiting.value?.length && waiting.status !== "failed") return null;
  const ids = waiting.value?.map(({ metadata }) => metadata.id).filter((id) => selected.has(id)) ??
    [];
  const actions = ["Accept", "Reject"].map((verb): Action => ({
    label: verb,
    needs: "Operator",
    disabled: ids.length === 0 && "Select machines first",
    run: () =>
      propose({
        title: `${verb} ${count(ids.length, "machine")}`,
        verb,
        plan: (api) => decisionPlan(api, ids, verb === "Accept"),
        onApplied: () => select(new Set()),
      }),
  }));
  const columns: Column<Resource<typeof InfraMachine>>[] = [
    {
      title: "Machine",
      width: 160,
      cell: ({ metadata: { id } }) => (
        <Link to={path`/machines/${id}`}>{fleet?.find((row) => row.id === id)?.name || id}</Link>
      ),
    },
    {
      title: "State",
      sort: ({ spec }) => spec.acceptanceStatus,
      cell: ({ spec }) =>
        spec.acceptanceStatus === Acceptance.REJECTED
          ? <Badge tone="offline">rejected</Badge>
          : <Badge tone="changing">pending</Badge>,
    },
    { title: "Provider", cell: ({ metadata }) => metadata.labels[LABEL_INFRA_PROVIDER_ID] },
    { title: "Found", cell: ({ metadata }) => <Time ms={instantMs(metadata.created)} /> },
  ];
  return (
    <Card
      title="Awaiting acceptance"
      summary="A provider discovered these machines. Accept or reject them."
      actions={actions}
      flush
    >
      <Load of={waiting} what="the machines of providers">
        {(rows) => (
          <Table
            label="Machines to accept"
            rows={rows}
            idOf={({ metadata }) => metadata.id}
            columns={columns}
            selected={selected}
            onSelect={select}
          />
        )}
      </Load>
    </Card>
  );
}
