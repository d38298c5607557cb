// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that sets how many workers of a set are changed, upgraded or removed at once. @module */

import { useState } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../../proto/gen/omni/specs_pb.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { NumberField, Select } from "../../core/parts/form.tsx";
import { HelpLink } from "../../core/parts/help_link.tsx";
import { update } from "../../core/preview/steps.ts";
import { clusterOperatorRole } from "./cluster_view.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

type Spec = Resource<typeof MachineSet>["spec"];

const KINDS = ["update", "upgrade", "delete"] as const;

/** The number of machines at a time for each kind of change; `undefined` means no limit. */
type Limits = Record<typeof KINDS[number], number | undefined>;

function limitsOf(spec: Spec): Limits {
  const [update, upgrade = 1, removal] = KINDS.map((kind) =>
    spec[`${kind}StrategyConfig`]?.rolling?.maxParallelism ||
    (spec[`${kind}Strategy`] === Strategy.Unset ? undefined : 1)
  );
  return { update, upgrade, delete: removal };
}

/** Rewrites only the strategies that the user has changed. */
function specOf({ $typeName: _, ...spec }: Spec, before: Limits, limits: Limits) {
  return KINDS.filter((kind) => limits[kind] !== before[kind]).reduce((fields, kind) => {
    const maxParallelism = limits[kind];
    return {
      ...fields,
      [`${kind}Strategy`]: maxParallelism ? Strategy.Rolling : Strategy.Unset,
      [`${kind}StrategyConfig`]: maxParallelism ? { rolling: { maxParallelism } } : undefined,
    };
  }, spec);
}

interface LimitProps {
  readonly label: string;
  readonly noun: string;
  /** Describes the strategy without a limit, if there is one. */
  readonly unlimited?: string;
  readonly value: number | undefined;
  onChange(value: number | undefined): void;
}

function LimitFields({ label, noun, unlimited, value, onChange }: LimitProps) {
  const options = [
    { value: "rolling", label: "Rolling" },
    ...unlimited ? [{ value: "", label: unlimited }] : [],
  ];
  return (
    <div className="fields">
      <Select
        label={label}
        options={options}
        value={value === undefined ? "" : "rolling"}
        onChange={(choice) => onChange(choice ? 1 : undefined)}
      />
      {value !== undefined && (
        <NumberField label={`${noun} at a time`} min={1} max={10_000} {...{ value, onChange }} />
      )}
    </div>
  );
}

/** Edits the strategies of a worker set. Control planes always change one at a time. */
export function StrategyDialog(props: { set: Resource<typeof MachineSet>; onClose(): void }) {
  // The version that the edit started from, so that the preview detects a concurrent change.
  const [set] = useState(props.set);
  const { id, labels } = set.metadata;
  const before = limitsOf(set.spec);
  const [limits, setLimits] = useState(before);
  const bind = (kind: keyof Limits) => ({
    value: limits[kind],
    onChange: (value: number | undefined) => setLimits({ ...limits, [kind]: value }),
  });
  const proposal = () => ({
    title: `Change the update strategy of ${id}`,
    plan: () => ({
      steps: [update(MachineSet, set, { spec: specOf(set.spec, before, limits) })],
    }),
  });
  return (
    <FormDialog
      title={`Update strategy of ${id}`}
      onClose={props.onClose}
      proposal={proposal}
      needs={clusterOperatorRole(labels[LABEL_CLUSTER] ?? "")}
      disabled={KINDS.every((kind) => limits[kind] === before[kind]) && "No changes to apply"}
    >
      <LimitFields
        label="Configuration changes"
        noun="Changes"
        unlimited="One canary, then all at once"
        {...bind("update")}
      />
      <LimitFields label="Talos upgrades" noun="Upgrades" {...bind("upgrade")} />
      <LimitFields
        label="Scaling down"
        noun="Removals"
        unlimited="All at once"
        {...bind("delete")}
      />
      <p className="muted">
        A changed or upgraded machine must pass the{" "}
        <HelpLink to="reference/rollout-rules#the-health-gate">health gate</HelpLink>{" "}
        before the next one starts.
      </p>
    </FormDialog>
  );
}
