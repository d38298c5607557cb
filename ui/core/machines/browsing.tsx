// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The filter, selection and side panel that the fleet map and the machine table share. Their state
 * is stored in the URL.
 *
 * @module
 */

import { type ReactNode, useMemo, useState } from "react";
import { createCell } from "../connection/store.ts";
import { createSelector, parseFilter } from "../fleet/filter.ts";
import { machineRef, type MachineRow } from "../fleet/row.ts";
import { countStates, summarize, unsettledMachineRefs } from "../fleet/summary.ts";
import { useFleet } from "../hooks/fleet.ts";
import { path, useHost, useParam, useStore } from "../hooks/host.ts";
import { useKeys } from "../hooks/keys.ts";
import { type Action, Button } from "../parts/button.tsx";
import { FilterField } from "../parts/form.tsx";
import { Empty, Load, onDemand } from "../parts/load.tsx";
import { Actions, Page } from "../parts/page.tsx";
import { count, formatNumber } from "../text/format.ts";
import { useMachineActions } from "./actions.tsx";
import { NoMachines } from "./no_machines.tsx";
import { StateButtons, withoutStates } from "./state_buttons.tsx";

const MachinePanel = onDemand(async () => (await import("./machine_panel.tsx")).MachinePanel);

/** Servers and proxies reject long URLs, so a larger selection is kept in memory. */
const MAX_IN_ADDRESS = 100;
/** Up to this many machines, the filter follows every change of their labels. */
const MAX_REPARSED = 1_000;
const MANY = "many";
const largeSelection = createCell<ReadonlySet<string>>(new Set());
const NONE: readonly MachineRow[] = [];

function idOf({ id }: MachineRow): string {
  return id;
}

function useFiltered(all: readonly MachineRow[], query: string) {
  // The labels in use decide what the query means. A new filter would test all rows again.
  const filter = useMemo(() => parseFilter(query, all), [
    query,
    all.length <= MAX_REPARSED ? all : all.length,
  ]);
  const { matches, problem } = filter;
  const select = useMemo(() => createSelector(matches), [matches]);
  const rows = useMemo(() => query === "" ? all : select(all), [all, select]);
  return { rows, matches, problem };
}

/** Returns the machines with the current filter and selection. */
export function useBrowsing() {
  const { navigate } = useHost();
  const fleet = useFleet();
  const all = fleet.value ?? NONE;
  const [query, setQuery] = useParam("q");
  const [open, setOpen] = useParam("machine");
  const [listed, setListed] = useParam("selected");
  const [pointed, setPointed] = useState("");
  const large = useStore(largeSelection);
  const { rows, matches, problem } = useFiltered(all, query);
  const selected = useMemo(
    () => listed === MANY ? large : new Set(listed.split(",").filter(Boolean)),
    [listed, large],
  );
  const choosing = {
    rows,
    idOf,
    selected,
    main: true,
    current: open || undefined,
    onOpen: ({ id }: MachineRow) => id === open ? navigate(path`/machines/${id}`) : setOpen(id),
    onMove({ id }: MachineRow) {
      setPointed(id);
      if (open) setOpen(id);
    },
    onSelect(ids: ReadonlySet<string>) {
      largeSelection.set(ids);
      setListed(ids.size > MAX_IN_ADDRESS ? MANY : [...ids].join());
    },
  };
  return { fleet, all, query, setQuery, matches, problem, open, setOpen, pointed, choosing };
}

type Browsing = ReturnType<typeof useBrowsing>;

interface BrowsingPageProps {
  title: string;
  browsing: Browsing;
  actions: readonly Action[];
  help: string;
  fill?: boolean;
  notice?: ReactNode;
  lead?: ReactNode;
  above?: ReactNode;
  tools?: ReactNode;
  children: ReactNode;
}

/**
 * A page that lists machines. Shortcuts act on the selection, or on the machine under the cursor.
 */
export function BrowsingPage(
  { browsing, notice, lead, above, tools, children, ...page }: BrowsingPageProps,
) {
  const { fleet, all, query, setQuery, matches, open, setOpen, pointed } = browsing;
  const { rows, selected, onSelect } = browsing.choosing;
  const { navigate } = useHost();
  const chosen = selected.size === 0 ? NONE : all.filter(({ id }) => selected.has(id));
  const under = open || pointed
    ? (open ? all : rows).find(({ id }) => id === (open || pointed))
    : undefined;
  const targets = chosen.length > 0 || !under ? chosen : [under];
  const hidden = query === "" ? 0 : chosen.filter((row) => !matches(row)).length;
  const { actions, dialog } = useMachineActions(targets);
  const { clusters } = summarize(rows);
  const clear = (): void => onSelect(new Set());
  useKeys({
    Escape: open
      ? () => setOpen("")
      : selected.size > 0
      ? clear
      : query
      ? () => setQuery("")
      : undefined,
  });
  return (
    <Page
      {...page}
      summary={(all.length > 0 || fleet.status === "ready") &&
        `${query && `${formatNumber(rows.length)} of `}${count(all.length, "machine")} · ${
          count(clusters, "cluster")
        }`}
      subject={targets.length > 1
        ? count(targets.length, "machine")
        : targets[0]?.name ?? (query || undefined)}
      why={targets.length === 1
        ? targets.map(machineRef)
        : unsettledMachineRefs(targets.length > 0 ? targets : rows)}
      inner={[
        ...targets.length > 0 ? actions : [],
        ...under
          ? [{
            label: `Logs of ${under.name}`,
            key: "l",
            run: () => navigate(path`/machines/${under.id}?tab=logs`),
          }]
          : [],
        { label: "Select all that are shown", run: () => onSelect(new Set(rows.map(idOf))) },
      ]}
      panel={open && (
        <MachinePanel
          id={open}
          onClose={() => setOpen("")}
        />
      )}
    >
      {notice}
      {lead}
      <Load of={fleet} what="machines" needs="Reader" empty={!lead && <NoMachines />}>
        {() => (
          <>
            {above}
            <div className="row filters">
              <Filters browsing={browsing} />
              {tools}
            </div>
            {rows.length > 0 ? children : fleet.status === "ready" && (
              <Empty
                title="No machine matches"
                icon="search"
                help="operate/web-interface#filters"
                action={{ label: "Clear the filter", run: () => setQuery("") }}
              >
                Try a part of a name, an address or a serial number, or cluster:prod, site=north,
                !connected, talos&lt;1.13.
              </Empty>
            )}
          </>
        )}
      </Load>
      {chosen.length > 0 && (
        <div className="selection row" role="group" aria-label="Selection">
          <strong>{formatNumber(chosen.length)} selected</strong>
          <span className="grow">
            {hidden > 0 && `${formatNumber(hidden)} of them hidden by the filter`}
          </span>
          <Actions actions={actions} />
          <Button label="Clear" kind="quiet" run={clear} />
        </div>
      )}
      {dialog}
    </Page>
  );
}

/** The filter field and the state buttons, which also serve as the legend. */
function Filters({ browsing }: { browsing: Browsing }) {
  const { all, query, setQuery, problem, choosing: { rows } } = browsing;
  const others = withoutStates(query);
  const hasStates = others !== query;
  const inAnyState = useFiltered(all, hasStates ? others : "").rows;
  const counts = countStates(hasStates ? inAnyState : rows);
  return (
    <>
      <FilterField
        label="Filter machines"
        takesLists
        placeholder="Name, cluster:prod"
        value={query}
        onChange={setQuery}
        error={problem}
      />
      <StateButtons counts={counts} query={query} setQuery={setQuery} />
    </>
  );
}
