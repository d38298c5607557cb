// SPDX-License-Identifier: AGPL-3.0-or-later

import { formatSize } from "../../../lib/lang/size.ts";
import { labelOf } from "../fleet/filter.ts";
import type { MachineRow } from "../fleet/row.ts";
import { countStates } from "../fleet/summary.ts";
import { Grid, Stat } from "../parts/card.tsx";
import { count, formatNumber } from "../text/format.ts";

const GIB = 2 ** 30;

/** Adds up a label whose value starts with a number, such as `mem=64GiB`. */
function total(rows: readonly MachineRow[], label: string): number {
  return rows.reduce((sum, row) => sum + (parseFloat(labelOf(row, label) ?? "") || 0), 0);
}

/** The key figures at the top of the Fleet page of a small fleet. */
export function FleetFigures({ rows }: { rows: readonly MachineRow[] }) {
  const members = rows.filter(({ cluster }) => cluster !== "");
  const { running, changing } = countStates(members);
  const ready = members.filter(({ isReady }) => isReady).length;
  const available = rows.filter(({ isAvailable }) => isAvailable);
  const clusters = count(new Set(members.map(({ cluster }) => cluster)).size, "cluster");
  const share = (label: string, format: (value: number) => string) => {
    const [value, max] = [total(members, label), total(rows, label)];
    return { value: format(max), meter: { value, max }, note: `${format(value)} in clusters` };
  };
  const isHealthy = running + changing === members.length;
  return (
    <Grid min={180}>
      <Stat
        label="Ready in clusters"
        value={`${ready} of ${members.length}`}
        note={changing > 0 ? `${clusters}, ${count(changing, "machine")} changing` : clusters}
        meter={{ value: ready, max: members.length }}
        tone={members.length === 0 ? undefined : isHealthy ? "running" : "changing"}
        to="/clusters"
      />
      <Stat
        label="Available"
        value={formatNumber(available.length)}
        note="connected and in no cluster"
        meter={{ value: available.length, max: rows.length }}
        tone="free"
        to="/machines?q=available%20connected"
      />
      <Stat label="CPU cores" {...share("cores", formatNumber)} />
      <Stat label="Memory" {...share("mem", (gib) => formatSize(gib * GIB))} />
    </Grid>
  );
}
