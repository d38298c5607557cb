// SPDX-License-Identifier: AGPL-3.0-or-later

/** The state of one import: its machines, its blockers, and what an unlock would change. @module */

import { useState } from "react";
import { type LiveView, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterImportStatus } from "../../../resources/cluster/handover.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachinePendingUpdate } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { specOf } from "../../../resources/text/print.ts";
import { useCall } from "../../core/hooks/call.ts";
import { path } from "../../core/hooks/host.ts";
import { useRawResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Card, Grid, Stat } from "../../core/parts/card.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { MessageList } from "../../core/preview/preview_view.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { capitalize } from "../../core/text/format.ts";
import { clusterOperatorRole, useClusterView, useMembers } from "../cluster/cluster_view.ts";
import { resourceReader } from "../templates/resource_reader.ts";
import { importAbort } from "./import_abort.tsx";
import { importUnlock } from "./import_unlock.ts";

const TYPES = { named: [ClusterImportStatus], labelled: [MachineSetNode] };

/** Reads the YAML form, in which the server has decompressed a long diff. */
function PendingDiff({ id, version }: { readonly id: string; readonly version: number }) {
  const remote = useCall(async (api) => {
    const spec = specOf(await resourceReader(api).get(refOf(MachinePendingUpdate, id)));
    return (spec as { configdiff?: string } | null)?.configdiff ?? "";
  }, [id, version]);
  return (
    <Load of={remote} what="the differences">
      {(diff) => <Diff unified={diff} label="Configuration diff" />}
    </Load>
  );
}

function PendingDiffs({ cluster }: { readonly cluster: string }) {
  const members = useMembers(cluster).value ?? [];
  const updates = useRawResources(MachinePendingUpdate, { labels: { [LABEL_CLUSTER]: cluster } });
  const [open, setOpen] = useState<ReadonlySet<string>>(new Set());
  return updates.value?.map(({ metadata: { id, version } }) => (
    <details
      key={id}
      onToggle={({ currentTarget }) => currentTarget.open && setOpen(new Set([...open, id]))}
    >
      <summary>
        <Text value={`Configuration diff of ${members.find((row) => row.id === id)?.name ?? id}`} />
      </summary>
      {open.has(id) && <PendingDiff id={id} version={version} />}
    </details>
  ));
}

function Progress({ id, view }: { readonly id: string; readonly view: LiveView }) {
  const status = view(ClusterImportStatus).get(id)?.spec;
  const { machines = [], blockers = [], changes = [] } = status ?? {};
  const connected = useMembers(id).value?.filter(({ isConnected }) => isConnected).length ?? 0;
  const max = view(MachineSetNode).size;
  const stat = (label: string, value: number) => (
    <Stat label={label} value={`${value} of ${max}`} meter={{ value, max }} />
  );
  return (
    <>
      <Grid min={180}>
        {stat("Machines connected", connected)}
        {stat("Machines checked", machines.length)}
      </Grid>
      {blockers.length > 0 && (
        <Notice tone="changing" title="Not ready to unlock">
          <MessageList of={blockers.map(capitalize)} />
        </Notice>
      )}
      {changes.length > 0 && (
        <Notice tone="attention" title="Unlocking would change running machines">
          <MessageList of={changes.map(capitalize)} />
          <Link to={path`/clusters/${id}/config`}>Correct the config patches</Link>, or accept the
          changes when you unlock.
        </Notice>
      )}
      {status && blockers.length + changes.length === 0 && (
        <Notice tone="running" title="Ready to unlock">
          The server generates the configurations that the nodes run. No machine will reboot.
        </Notice>
      )}
      <PendingDiffs cluster={id} />
    </>
  );
}

/** Follows the import of a cluster, and ends it. */
export function ImportCard({ cluster }: { readonly cluster: Resource<typeof Cluster> }) {
  const { id, phase } = cluster.metadata;
  const propose = usePropose();
  const remote = useClusterView(id, TYPES);
  const isBlocked = remote.value?.(ClusterImportStatus).get(id)?.spec.blockers.length !== 0;
  const needs = clusterOperatorRole(id);
  const actions: Action[] = [
    {
      label: "Unlock",
      kind: "primary",
      needs,
      disabled: isBlocked && "Not every machine is connected and checked",
      run: () => propose(importUnlock(id)),
    },
    { label: "Abort import", needs, run: () => propose(importAbort(id)) },
  ];
  return (
    <Card
      title={`Import of ${id}`}
      summary="locked: the server changes no machine"
      actions={phase === "running" ? actions : []}
    >
      {phase === "running"
        ? <Load of={remote} what="the import">{(view) => <Progress id={id} view={view} />}</Load>
        : <p className="muted">The cluster is being removed from the server. It keeps running.</p>}
    </Card>
  );
}
