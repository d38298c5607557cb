// SPDX-License-Identifier: AGPL-3.0-or-later

/** The machine sets of a new cluster, and where each gets its machines. @module */

import { MachineClass } from "../../../resources/machine/machine.ts";
import { DEFAULT_WORKERS_NAME } from "../../../resources/templates/ids.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Button } from "../../core/parts/button.tsx";
import { Checkbox, NumberField, Select, TextField } from "../../core/parts/form.tsx";
import { Text } from "../../core/parts/text.tsx";
import { count } from "../../core/text/format.ts";
import { visible } from "../../core/text/safe.ts";
import { newSetDraft } from "../cluster/set_draft.ts";
import {
  type ClusterDraft,
  type DraftProps,
  type DraftSet,
  titleOfSet,
  withSet,
} from "./cluster_draft.ts";

/** Adds a worker set with an unused name. */
export function withNewWorkers(draft: ClusterDraft): ClusterDraft {
  const taken = draft.sets.map(({ name }) => name || DEFAULT_WORKERS_NAME);
  const set: DraftSet = { kind: "Workers", name: newSetDraft(false, taken).name, isOptional: true };
  return { ...draft, sets: [...draft.sets, set] };
}

function ClassSize({ set, edit }: { set: DraftSet; edit(fields: Partial<DraftSet>): void }) {
  const { name, size = 0 } = set.machineClass ?? {};
  return (
    <>
      {size !== "unlimited" && (
        <NumberField
          label="Size"
          min={Number(set.kind === "ControlPlane")}
          max={10_000}
          value={size}
          onChange={(size) => edit({ machineClass: { name, size } })}
        />
      )}
      {(set.kind === "Workers" || size === "unlimited") && (
        <Checkbox
          label="Use the whole class"
          value={size === "unlimited"}
          onChange={(isOn) => edit({ machineClass: { name, size: isOn ? "unlimited" : 1 } })}
        />
      )}
    </>
  );
}

/** Renders one row of fields for each set. */
export function SetRows({ draft, onChange }: DraftProps) {
  const classes = useResources(MachineClass).value?.map(({ metadata }) => metadata.id) ?? [];
  const workerSets = draft.sets.filter(({ kind }) => kind === "Workers").length;
  return draft.sets.map((set, at) => {
    const { kind, machineClass, machines = [] } = set;
    const edit = (fields: Partial<DraftSet>) => onChange(withSet(draft, at, fields));
    const isOneOfMany = kind === "Workers" && workerSets > 1;
    const size = machineClass?.size ?? (kind === "ControlPlane" ? 3 : 1);
    return (
      <div key={at} role="group" aria-label={visible(titleOfSet(set))} className="set-row">
        {isOneOfMany || set.name !== undefined
          ? (
            <TextField
              label="Worker set"
              placeholder={DEFAULT_WORKERS_NAME}
              value={set.name ?? ""}
              onChange={(name) => edit({ name })}
            />
          )
          : <strong>{titleOfSet(set)}</strong>}
        <Select
          label="Source"
          value={machineClass?.name ?? ""}
          options={[...new Set(["", ...classes, machineClass?.name ?? ""])].map((value) => ({
            value,
            label: value ? `Machine class ${value}` : "Chosen in the table",
          }))}
          onChange={(name) =>
            edit({ machines: [], machineClass: name ? { name, size } : undefined })}
        />
        {machineClass ? <ClassSize set={set} edit={edit} /> : (
          <span className="muted">
            <Text value={count(machines.length, "machine")} />
          </span>
        )}
        {isOneOfMany && (
          <Button
            label={set.patches?.length ? "Remove with its patches" : "Remove"}
            kind="quiet"
            run={() => onChange({ ...draft, sets: draft.sets.toSpliced(at, 1) })}
          />
        )}
      </div>
    );
  });
}
