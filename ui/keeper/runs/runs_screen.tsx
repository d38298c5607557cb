// SPDX-License-Identifier: AGPL-3.0-or-later

import { useDebounced } from "../../core/hooks/debounced.ts";
import { useParam, useShell } from "../../core/hooks/shell.ts";
import { FilterField, Select } from "../../core/parts/form.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { withQuery } from "../api/client.ts";
import { statusOptions } from "../parts/status.tsx";
import { RunsTable } from "./runs_table.tsx";

const STATUSES = statusOptions([
  "applying",
  "success",
  "drifted",
  "unchecked",
  "failed",
  "cancelled",
]);

/** The runs of all incarnations. */
export function RunsScreen() {
  const { navigate } = useShell();
  const [[text, setText], [status, setStatus]] = [useParam("q"), useParam("status")];
  const q = useDebounced(text);
  const isDriftResult = status === "drifted" || status === "unchecked";
  return (
    <Page title="Runs" summary="Scenarios and drift checks of all incarnations, newest first" fill>
      <RunsTable
        main
        isFiltered={Boolean(text || status)}
        filters={
          <div className="row">
            <FilterField
              label="Filter by incarnation, scenario or operator"
              value={text}
              onChange={setText}
            />
            <Select inline label="Status" options={STATUSES} value={status} onChange={setStatus} />
          </div>
        }
        route={withQuery("/runs", { q, [isDriftResult ? "drift" : "status"]: status })}
        empty={q || status ? <Empty title="No run matches the filter" /> : (
          <Empty
            icon="play"
            title="No runs yet"
            action={{
              label: "Go to incarnations",
              run: () => navigate("/incarnations"),
            }}
          >
            A run applies a scenario to the hosts of an incarnation.
          </Empty>
        )}
      />
    </Page>
  );
}
