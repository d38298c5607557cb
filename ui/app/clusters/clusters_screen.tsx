// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Clusters page: lists all clusters, with unhealthy and changing clusters first. @module */

import { useMemo } from "react";
import { refOf } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { StateButtons } from "../../core/machines/state_buttons.tsx";
import type { Tone } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { FilterField } from "../../core/parts/form.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Table } from "../../core/parts/table.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { count, formatNumber } from "../../core/text/format.ts";
import { useLastBackups } from "../backup_store/last_backup.tsx";
import { clusterDeletion } from "../cluster/cluster_proposals.ts";
import { useClusterSettings } from "../cluster/cluster_settings.tsx";
import { clusterOperatorRole } from "../cluster/cluster_view.ts";
import { GlobalPauseNotice, useGlobalPause } from "../cluster/global_pause.tsx";
import { PauseDialog } from "../cluster/pause_dialog.tsx";
import { pauseProposal } from "../cluster/verb_proposals.ts";
import { columnsOf } from "./cluster_columns.tsx";
import { parseClusterFilter } from "./cluster_filter.ts";
import { clusterStateWord, useClusterRows } from "./cluster_rows.ts";

/** Renders the Clusters page. */
export function ClustersScreen() {
  const { navigate } = useHost();
  const propose = usePropose();
  const remote = useClusterRows();
  const [filter, setFilter] = useParam("q");
  const [selection, setSelection] = useParam("selected");
  const selected = new Set(selection.split(",").filter(Boolean));
  const all = remote.value ?? [];
  const { matches, problem } = useMemo(() => parseClusterFilter(filter, all), [filter, all]);
  const rows = useMemo(() => all.filter(matches), [all, matches]);
  const lastBackupOf = useLastBackups();
  const columns = useMemo(() => columnsOf(all, lastBackupOf), [all, lastBackupOf]);
  const counts: Partial<Record<Tone, number>> = {
    attention: 0,
    offline: 0,
    changing: 0,
    running: 0,
  };
  for (const { health: { tone } } of all) counts[tone] = (counts[tone] ?? 0) + 1;
  const clusters = rows.filter(({ id }) => selected.has(id)).map(({ metadata }) => metadata);
  const chosen = clusters.map(({ id }) => id);
  const settings = useClusterSettings(clusters);
  const create: Action = {
    label: "Create cluster",
    icon: "plus",
    kind: "primary",
    key: "n",
    needs: "Operator",
    run: () => navigate("/new-cluster"),
  };
  const adopt: Action = {
    label: "Adopt a cluster",
    needs: "Operator",
    run: () => navigate("/adopt"),
  };
  const [dialog, setDialog] = useParam("dialog");
  const pauseAll: Action[] = useGlobalPause()
    ? []
    : [{ label: "Pause all", icon: "pause", needs: "Operator", run: () => setDialog("pause") }];
  const needs = clusterOperatorRole(chosen[0] ?? "");
  const pause: Action = rows.every(({ id, isPaused }) => isPaused || !selected.has(id))
    ? { label: "Resume", needs, run: () => propose(pauseProposal("resume", chosen)) }
    : { label: "Pause", needs, run: () => setDialog("pause") };
  const remove: Action = {
    label: `Delete ${count(chosen.length, "cluster")}`,
    kind: "danger",
    needs,
    run: () => propose({ ...clusterDeletion(chosen), onDone: () => setSelection("") }),
  };
  return (
    <Page
      title="Clusters"
      help="clusters/create"
      fill
      actions={chosen.length > 0
        ? [pause, settings.labels, settings.channel, remove]
        : [...pauseAll, adopt, create]}
      summary={remote.value &&
        `${rows.length < all.length ? `${formatNumber(rows.length)} of ` : ""}${
          count(all.length, "cluster")
        }`}
      why={(chosen.length > 0
        ? chosen
        : rows.filter(({ health }) => health.tone !== "running").map(({ id }) => id)).map((id) =>
          refOf(Cluster, id)
        )}
    >
      <GlobalPauseNotice />
      <Load
        of={remote}
        what="clusters"
        empty={
          <Empty icon="cluster" help="start/first-cluster" title="No cluster yet" action={create}>
            You need at least one available machine to create a cluster.
          </Empty>
        }
      >
        {() => (
          <>
            <div className="row">
              <FilterField
                label="Filter clusters"
                value={filter}
                onChange={setFilter}
                placeholder="Filter: name, env=prod, talos:1.12"
                error={problem}
              />
              <StateButtons
                counts={counts}
                query={filter}
                setQuery={setFilter}
                wordOf={clusterStateWord}
              />
            </div>
            {rows.length === 0
              ? (
                <Empty
                  title="No cluster matches"
                  icon="search"
                  action={{ label: "Clear the filter", run: () => setFilter("") }}
                >
                  Each word of the filter must match a name, state, version or label.
                </Empty>
              )
              : (
                <Table
                  main
                  label="Clusters"
                  rows={rows}
                  idOf={({ id }) => id}
                  columns={columns}
                  selected={selected}
                  onSelect={(ids) => setSelection([...ids].join())}
                  onOpen={({ id }) => navigate(path`/clusters/${id}`)}
                />
              )}
          </>
        )}
      </Load>
      {settings.dialog}
      {dialog === "pause" && (
        <PauseDialog
          scope={chosen.length > 0 ? chosen : "all"}
          onClose={() => setDialog("")}
        />
      )}
    </Page>
  );
}
