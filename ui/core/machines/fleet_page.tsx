// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Fleet page (start page): problems that require action, and a map of all machines. @module */

import { type ReactNode, useMemo, useState } from "react";
import { labelOf } from "../fleet/filter.ts";
import type { MachineRow } from "../fleet/row.ts";
import { literal, SYSTEM_LABEL_PREFIX, termsOf } from "../fleet/filter_terms.ts";
import { listLabelNames } from "../fleet/summary.ts";
import { useHost, useParam } from "../hooks/host.ts";
import { FleetMap, type Grouping } from "../map/map.tsx";
import type { Action } from "../parts/button.tsx";
import { Columns } from "../parts/card.tsx";
import { Select } from "../parts/form.tsx";
import { BrowsingPage, useBrowsing } from "./browsing.tsx";
import { ActionRequired } from "./action_required.tsx";
import { FleetFigures } from "./fleet_figures.tsx";

/** Up to this many machines, the page is a dashboard; above, the map takes all the space. */
const MAX_DASHBOARD = 100;

const FIELDS = ["cluster", "talos", "provider", "role"] as const;

function groupingOf(
  by: string,
): Grouping & { termOf(name: string, rows: readonly MachineRow[]): string } {
  const field = FIELDS.find((one) => one === by);
  if (field) {
    return {
      noun: field,
      of: (row) => row[field],
      termOf: (name) => `${field}:${literal(name)}`,
    };
  }
  const key = by.replace(/^label:/, "");
  return {
    noun: key,
    of(row) {
      const value = labelOf(row, key);
      return value === "" ? key : value ?? "";
    },
    termOf(name, rows) {
      const label = literal(
        rows.some(({ labels }) => key in labels) ? key : SYSTEM_LABEL_PREFIX + key,
      );
      return name === ""
        ? `!label:${label}`
        : `${label}=${literal(name)}${name === key ? ',""' : ""}`;
    },
  };
}

/**
 * Renders the Fleet page. `lead` follows `notice`, and replaces the empty state; `aside` is shown
 * beside the machines of a small fleet.
 */
export function FleetPage(
  { notice, lead, aside }: { notice?: ReactNode; lead?: ReactNode; aside?: ReactNode },
) {
  const { navigate, address } = useHost();
  const browsing = useBrowsing();
  const { all, fleet, query, setQuery, choosing } = browsing;
  const isWhole = fleet.status !== "loading";
  const [by, setBy] = useParam("group", "cluster");
  const grouping = useMemo(() => groupingOf(by), [by]);
  // Label names are collected on demand, because scanning them on every update is too slow.
  const [labels, setLabels] = useState<readonly string[]>([]);
  const findLabels = (): void => setLabels(listLabelNames(all).map((name) => `label:${name}`));
  const options = [...new Set([...FIELDS, ...labels, by])].map((value) => ({
    value,
    label: `By ${value.replace(/^label:/, "")}`,
  }));
  const table: Action = {
    label: "Show as a table",
    run: () => navigate(address.get().replace(/^[^?]*/, "/machines")),
  };
  const create: Action = {
    label: "Create cluster",
    icon: "plus",
    kind: "primary",
    needs: "Operator",
    run: () => navigate("/new-cluster"),
  };
  const isDashboard = isWhole && all.length <= MAX_DASHBOARD;
  // Wait for all machines: the layout would change with each batch.
  const map = isWhole && (
    <FleetMap
      {...choosing}
      grouping={grouping}
      onGroup={(name) =>
        setQuery([...new Set([...termsOf(query), grouping.termOf(name, all)])].join(" "))}
    />
  );
  return (
    <BrowsingPage
      title="Fleet"
      notice={notice}
      lead={lead}
      browsing={browsing}
      help="operate/web-interface"
      actions={all.length === 0 ? [] : lead ? [table] : [table, create]}
      above={
        <>
          {isDashboard && <FleetFigures rows={all} />}
          <ActionRequired rows={all} />
        </>
      }
      tools={
        <div className="grouping" onPointerEnter={findLabels} onFocusCapture={findLabels}>
          <Select inline label="Group by" value={by} onChange={setBy} options={options} />
        </div>
      }
    >
      {isDashboard && aside ? <Columns aside={aside}>{map}</Columns> : map}
    </BrowsingPage>
  );
}
