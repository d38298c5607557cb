// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Forms that collect the input of a machine action (labels, cluster, reason, replacement, disks) before its
 * preview.
 *
 * @module
 */

import { useMemo, useState } from "react";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_WORKER_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { SYSTEM_LABEL_PREFIX } from "../fleet/filter_terms.ts";
import type { MachineRow } from "../fleet/row.ts";
import { useFleet } from "../hooks/fleet.ts";
import { path, useHost } from "../hooks/host.ts";
import { useResource, useResources } from "../hooks/resources.ts";
import { Checkbox, Form, Select, TextField } from "../parts/form.tsx";
import { Empty, Load } from "../parts/load.tsx";
import { Link } from "../parts/text.tsx";
import type { Proposal } from "../preview/proposal.ts";
import { type Choices, planCalls, type Verb } from "./call_plan.ts";
import { parseLabels, planJoin, planLabels } from "./write_plans.ts";
import { describeContent, formatDiskSize } from "../../../resources/machine/disks.ts";

interface FormProps {
  rows: readonly MachineRow[];
  onPlan(plan: Proposal["plan"]): void;
  /** Previews an operation, and offers the flag that overrides its refusal. */
  onCalls?(verb: Verb, choices: Choices): void;
}

function useTicks() {
  const [ticked, setTicked] = useState<string[]>([]);
  const propsOf = (name: string) => ({
    value: ticked.includes(name),
    onChange: (isOn: boolean) =>
      setTicked(isOn ? [...ticked, name] : ticked.filter((one) => one !== name)),
  });
  return [ticked, propsOf] as const;
}

/** Asks for the labels to set on machines and to remove from them. */
export function LabelForm({ rows, onPlan }: FormProps) {
  return (
    <LabelEditForm
      rows={rows}
      onSubmit={(labels, dropped) => onPlan((api) => planLabels(api, rows, labels, dropped))}
    />
  );
}

/** Asks for the labels to set and to remove. */
export function LabelEditForm({ rows, onSubmit }: {
  rows: readonly Pick<MachineRow, "labels">[];
  onSubmit(labels: Record<string, string>, dropped: readonly string[]): void;
}) {
  const [text, setText] = useState("");
  const [dropped, tick] = useTicks();
  const present = useMemo(
    () =>
      [...new Set(rows.flatMap(({ labels }) => Object.keys(labels)))].filter((name) =>
        !name.startsWith(SYSTEM_LABEL_PREFIX)
      ).sort(),
    [rows],
  );
  const read = parseLabels(text);
  const [labels, error] = typeof read === "string" ? [{}, read] : [read, undefined];
  return (
    <Form
      disabled={error ??
        (Object.keys(labels).length + dropped.length === 0 && "Enter a label first")}
      onSubmit={() => onSubmit(labels, dropped)}
    >
      <TextField
        label="Labels to set"
        value={text}
        onChange={setText}
        error={error}
        hint='For example site=north, gpu, room="hall 2". Other labels are kept.'
      />
      {present.length > 0 && (
        <div>
          {present.map((name) => <Checkbox key={name} label={`Remove ${name}`} {...tick(name)} />)}
        </div>
      )}
    </Form>
  );
}

/** Selects the cluster and the machine set that machines are added to. */
export function JoinForm({ rows, onPlan }: FormProps) {
  const { navigate } = useHost();
  const clusters = useResources(Cluster);
  const [chosen, choose] = useState<{ cluster?: string; set?: string }>({});
  const { cluster = clusters.value?.[0]?.metadata.id ?? "" } = chosen;
  const sets = useResources(cluster ? MachineSet : undefined, {
    labels: { [LABEL_CLUSTER]: cluster },
  });
  const open =
    sets.value?.filter(({ spec, metadata }) =>
      !spec.machineAllocation && !spec.machineClass && metadata.phase === "running"
    ) ?? [];
  // Default to a worker set, so that no machine becomes a control plane by accident.
  const set = open.find(({ metadata }) =>
    chosen.set === undefined ? LABEL_WORKER_ROLE in metadata.labels : metadata.id === chosen.set
  );
  return (
    <Load
      of={clusters}
      what="clusters"
      empty={
        <Empty
          title="There is no cluster yet"
          action={{ label: "Create a cluster", run: () => navigate("/new-cluster") }}
        />
      }
    >
      {(all) => (
        <Form
          disabled={!set && "Choose a machine set first"}
          onSubmit={() => set && onPlan((api) => planJoin(api, rows, set))}
        >
          <Select
            label="Cluster"
            value={cluster}
            options={all.map(({ metadata }) => metadata.id)}
            onChange={(cluster) => choose({ cluster })}
          />
          <Select
            label="Machine set"
            value={set?.metadata.id ?? ""}
            onChange={(set) => choose({ cluster, set })}
            options={[{ value: "", label: "Choose…" }, ...open.map(({ metadata }) => metadata.id)]}
            hint={
              <>
                Machine sets that use a class select their machines automatically. Create new sets
                on <Link to={path`/clusters/${cluster}?tab=machines`}>the cluster's page</Link>.
              </>
            }
          />
          <Load of={sets} what="machine sets" empty={null}>{() => null}</Load>
        </Form>
      )}
    </Load>
  );
}

/** Asks why machines are taken out of service, and whether they are powered off. */
export function OutOfServiceForm({ onCalls }: FormProps) {
  const [reason, setReason] = useState("");
  const [powerOff, setPowerOff] = useState(false);
  return (
    <Form
      disabled={reason.trim() === "" && "Enter a reason first"}
      onSubmit={() => onCalls?.("Take out of service", { reason: reason.trim(), powerOff })}
    >
      <TextField
        label="Reason"
        value={reason}
        onChange={setReason}
        hint="Shown with your name until the machine returns to service. Until then it raises no alert and is not repaired."
      />
      <Checkbox
        label="Power off after the drain"
        value={powerOff}
        onChange={setPowerOff}
        hint="Only a bare-metal provider can power it on again for you."
      />
    </Form>
  );
}

/** Selects the replacement for one machine. */
export function ReplaceForm({ rows, onPlan }: FormProps) {
  const [successor, setSuccessor] = useState("");
  const free = useFleet().value?.filter((row) => row.isAvailable) ?? [];
  return (
    <Form onSubmit={() => onPlan((api) => planCalls(api, "Replace", rows, { successor }))}>
      <Select
        label="New machine"
        value={successor}
        onChange={setSuccessor}
        hint="The new machine joins first. Then the old machine is removed and wiped."
        options={[
          { value: "", label: "Any machine of the set's class" },
          ...free.map(({ id, name }) => ({ value: id, label: name })),
        ]}
      />
    </Form>
  );
}

/** Selects the disks to wipe on a machine that is not in a cluster. */
export function DisksForm({ rows, onPlan }: FormProps) {
  const [disks, tick] = useTicks();
  return (
    <Load of={useResource(MachineStatus, rows[0]?.id)} what="the machine's disks">
      {({ spec }) => (
        <Form
          disabled={disks.length === 0 && "Choose a disk first"}
          onSubmit={() => onPlan((api) => planCalls(api, "Wipe disks", rows, { disks }))}
        >
          {spec.hardware?.blockdevices.filter((disk) => !disk.readonly).map((
            { linuxName, size, model, systemDisk, content },
          ) => (
            <Checkbox
              key={linuxName}
              label={linuxName}
              hint={[
                formatDiskSize(size),
                model,
                systemDisk ? "system disk" : describeContent(content),
              ]
                .filter(Boolean).join(" · ")}
              {...tick(linuxName)}
            />
          ))}
        </Form>
      )}
    </Load>
  );
}
