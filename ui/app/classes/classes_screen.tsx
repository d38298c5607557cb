// SPDX-License-Identifier: AGPL-3.0-or-later

/** The "Machine classes" page: each class with its matching machines and its users. @module */

import { useMemo } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { path, useParam } from "../../core/hooks/host.ts";
import { useResources } from "../../core/hooks/resources.ts";
import type { Action } from "../../core/parts/button.tsx";
import { Card, Grid } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Facts, Page } from "../../core/parts/page.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { removal } from "../../core/preview/steps.ts";
import { count, formatList, formatNumber } from "../../core/text/format.ts";
import { ManagerNotice } from "../git_sources/manager_notice.tsx";
import { ClassDialog } from "./class_dialog.tsx";
import { matcherOf, selectorOfFilter } from "./selectors.ts";

interface ClassProps {
  readonly stored: Resource<typeof MachineClass>;
  readonly sets: readonly Resource<typeof MachineSet>[];
  onEdit(): void;
}

function ClassCard({ stored, sets, onEdit }: ClassProps) {
  const propose = usePropose();
  const { metadata, spec: { matchLabels, autoProvision } } = stored;
  const fleet = useFleet().value;
  const { matches } = useMemo(() => matcherOf(matchLabels), [matchLabels]);
  const rows = useMemo(() => fleet?.filter(matches), [fleet, matches]);
  const available = rows?.filter(({ isAvailable }) => isAvailable).length ?? 0;
  const remove: Action = {
    label: "Delete",
    needs: "Operator",
    disabled: sets.length > 0 && "A machine set uses the class",
    run: () =>
      propose({
        title: `Delete machine class ${metadata.id}`,
        verb: "Delete",
        plan: () => ({ steps: [removal(MachineClass, stored)] }),
      }),
  };
  const selectors = matchLabels.map((selector, at) => (
    <div key={at}>
      {at > 0 && "or "}
      <Text value={selector} mono />
    </div>
  ));
  const users = sets.map(({ metadata: { id, labels } }) => (
    <div key={id}>
      <Link to={path`/clusters/${labels[LABEL_CLUSTER] ?? ""}?tab=machines`}>{id}</Link>
    </div>
  ));
  return (
    <Card
      title={metadata.id}
      summary={rows && !autoProvision &&
        `${count(rows.length, "matching machine")}, ${formatNumber(available)} available`}
      actions={[{ label: "Edit", needs: "Operator", run: onEdit }, remove]}
    >
      <ManagerNotice metadata={metadata} />
      <Facts
        items={[
          ["Provider", autoProvision?.providerId],
          ["Selectors", selectors.length > 0 && selectors],
          ["Machines", formatList(rows?.map(({ name }) => name) ?? [], 5)],
          ["Used by", users.length > 0 ? users : "no machine set"],
        ]}
      />
    </Card>
  );
}

/** Opens the form for the filter of the Machines page, if a class can select the same machines. */
function FilterClass({ filter, onClose }: { readonly filter: string; onClose(): void }) {
  const fleet = useFleet();
  const isReady = fleet.status === "ready";
  const saved = useMemo(() => isReady && selectorOfFilter(filter, fleet.value ?? []), [
    filter,
    isReady,
  ]);
  if (!saved) return null;
  if (saved.problem === undefined) {
    return <ClassDialog selector={saved.selector} onClose={onClose} />;
  }
  return (
    <Dialog title="The filter cannot be saved as a class" onClose={onClose}>
      <p>
        <Text value={saved.problem} />
      </p>
      <Link to={path`/machines?q=${filter}`}>Edit the filter</Link>
    </Dialog>
  );
}

/** Renders the "Machine classes" page. */
export function ClassesScreen() {
  const remote = useResources(MachineClass);
  const sets = Map.groupBy(useResources(MachineSet).value ?? [], (set) => allocationOf(set)?.name);
  const [dialog, setDialog] = useParam("dialog");
  const [filter, setFilter] = useParam("filter");
  const [edited, edit] = useParam("class");
  const stored = remote.value?.find(({ metadata }) => metadata.id === edited);
  const add: Action = {
    label: "New machine class",
    kind: "primary",
    key: "n",
    needs: "Operator",
    run: () => setDialog("new"),
  };
  const none = (
    <Empty
      title="No machine classes yet"
      icon="tag"
      action={add}
      help="clusters/scale#machine-classes"
    >
      A class selects machines by label. A machine set with a class picks its own machines, so you
      scale it by a number.
    </Empty>
  );
  return (
    <Page
      title="Machine classes"
      summary="Groups of machines from which clusters pick by number"
      actions={[add]}
      help="clusters/scale#machine-classes"
    >
      <Load of={remote} what="machine classes" empty={none}>
        {(classes) => (
          <Grid min={420}>
            {classes.map((each) => {
              const { id } = each.metadata;
              return (
                <ClassCard
                  key={id}
                  stored={each}
                  sets={sets.get(id) ?? []}
                  onEdit={() => edit(id)}
                />
              );
            })}
          </Grid>
        )}
      </Load>
      {dialog === "new" && <ClassDialog onClose={() => setDialog("")} />}
      {filter && <FilterClass filter={filter} onClose={() => setFilter("")} />}
      {stored && <ClassDialog key={edited} stored={stored} onClose={() => edit("")} />}
    </Page>
  );
}
