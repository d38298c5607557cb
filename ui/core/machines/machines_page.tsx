// SPDX-License-Identifier: AGPL-3.0-or-later

import { useMemo, useState } from "react";
import { listLabelNames } from "../fleet/summary.ts";
import { path, useHost, useParam } from "../hooks/host.ts";
import { Dialog } from "../parts/dialog.tsx";
import { Checkbox } from "../parts/form.tsx";
import { inOrder, Table } from "../parts/table.tsx";
import { download } from "../text/transfer.ts";
import { BrowsingPage, useBrowsing } from "./browsing.tsx";
import { columnsOf, exportOf } from "./columns.tsx";
import { hasTargets } from "./talos_column.ts";

/** The Machines page: all machines as a table. */
export function MachinesPage() {
  const { navigate } = useHost();
  const browsing = useBrowsing();
  const { all, fleet, choosing } = browsing;
  const [listed, setListed] = useParam("columns");
  const [order] = useParam("sort");
  const [offered, setOffered] = useState<readonly string[]>();
  const labels = listed.split(",").filter(Boolean);
  const hasReasons = all.some(({ reason }) => reason !== "");
  const isUpgrading = hasTargets(all);
  const columns = useMemo(() => columnsOf(labels, hasReasons, isUpgrading), [
    listed,
    hasReasons,
    isUpgrading,
  ]);
  const disabled = fleet.status === "loading"
    ? "The machines are still loading"
    : choosing.rows.length === 0 && "No machine is shown";
  return (
    <BrowsingPage
      title="Machines"
      help="machines/operations"
      fill
      browsing={browsing}
      actions={[
        {
          label: "Columns",
          disabled,
          run: () => setOffered([...new Set([...listLabelNames(all), ...labels])]),
        },
        {
          label: "Export",
          icon: "download",
          disabled,
          run: () =>
            download("machines.csv", exportOf(inOrder(choosing.rows, columns, order), labels)),
        },
        ...browsing.query.trim() === "" ? [] : [{
          label: "Save as class",
          needs: "Operator" as const,
          disabled: browsing.problem,
          run: () => navigate(path`/classes?filter=${browsing.query}`),
        }],
        {
          label: "Add machines",
          icon: "plus",
          kind: all.length > 0 ? "primary" : undefined,
          needs: "Operator",
          run: () => navigate("/add"),
        },
      ]}
    >
      <Table {...choosing} label="Machines" columns={columns} />
      {offered && (
        <Dialog title="Columns from labels" onClose={() => setOffered(undefined)}>
          <div className="stack tight">
            {offered.map((name) => (
              <Checkbox
                key={name}
                label={name}
                value={labels.includes(name)}
                onChange={(isOn) =>
                  setListed(
                    (isOn ? [...labels, name] : labels.filter((one) => one !== name)).join(),
                  )}
              />
            ))}
          </div>
        </Dialog>
      )}
    </BrowsingPage>
  );
}
