// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that creates or edits a machine class. @module */

import { useMemo, useState } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { LABEL_ARCH, LABEL_CORES, LABEL_MEM } from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { StateBadge } from "../../core/fleet/state_badge.tsx";
import { useFleet } from "../../core/hooks/fleet.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, Select, TextArea, TextField } from "../../core/parts/form.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { creation, update } from "../../core/preview/steps.ts";
import { capitalize, count, formatNumber } from "../../core/text/format.ts";
import { spaced } from "../cluster/set_fields.tsx";
import { type Matcher, matcherOf } from "./selectors.ts";
import "./classes.css";

const SOURCES = [
  { value: "labels", label: "Existing machines, by label" },
  { value: "provider", label: "Created by an infrastructure provider" },
];

const EXAMPLES = [
  ["amd64", `${LABEL_ARCH} = amd64`],
  ["At least 8 cores", `${LABEL_CORES} >= 8`],
  ["At least 32 GiB", `${LABEL_MEM} >= 32GiB`],
] as const;

const COLUMNS: readonly Column<MachineRow>[] = [
  { title: "Machine", cell: (row) => row.name, sort: (row) => row.name, width: 140, grow: 2 },
  { title: "State", cell: (row) => <StateBadge row={row} />, width: 130 },
  { title: "Cluster", cell: (row) => row.cluster, sort: (row) => row.cluster, isSpare: true },
  { title: "Cores", cell: (row) => row.labels[LABEL_CORES] ?? "", width: 70, isSpare: true },
  { title: "Memory", cell: (row) => spaced(row.labels[LABEL_MEM]), width: 96, isSpare: true },
];

function Matches({ matches }: Matcher) {
  const fleet = useFleet().value;
  const rows = useMemo(() => fleet?.filter(matches) ?? [], [fleet, matches]);
  const available = rows.filter(({ isAvailable }) => isAvailable).length;
  return (
    <div className="stack tight class-matches">
      <strong role="status">
        {count(rows.length, "matching machine")}, {formatNumber(available)} available
      </strong>
      {rows.length > 0 && (
        <Table
          label="Matching machines"
          rows={rows}
          idOf={({ id }) => id}
          columns={COLUMNS}
        />
      )}
    </div>
  );
}

function SelectorFields(
  { text, onChange, matcher }: { text: string; onChange(text: string): void; matcher: Matcher },
) {
  const add = (term: string) => onChange(text.trim() ? `${text.trimEnd()}, ${term}` : term);
  return (
    <>
      <TextArea
        label="Selectors"
        rows={3}
        placeholder="rack in (4, 5), !reserved"
        value={text}
        onChange={onChange}
        error={matcher.problem}
        hint="A machine matches if it satisfies all terms of one line. Earlier lines are preferred."
      />
      {matcher.advice && <Notice>{capitalize(matcher.advice)}.</Notice>}
      <div className="row">
        <span className="muted">Add a term:</span>
        {EXAMPLES.map(([label, term]) => (
          <Button
            key={label}
            label={label}
            run={() => add(term)}
          />
        ))}
      </div>
      <Matches {...matcher} />
    </>
  );
}

/** Without `stored`, creates a class, which starts with `selector`. */
export function ClassDialog(
  props: { stored?: Resource<typeof MachineClass>; selector?: string; onClose(): void },
) {
  const fleet = useFleet().value;
  const propose = usePropose();
  // The version that the edit started from, so that the preview detects a concurrent change.
  const [stored] = useState(props.stored);
  const { $typeName: _, ...provision } = stored?.spec.autoProvision ?? {};
  const [name, setName] = useState(stored?.metadata.id ?? "");
  const [source, setSource] = useState(stored?.spec.autoProvision ? "provider" : "labels");
  const [text, setText] = useState(stored?.spec.matchLabels.join("\n") ?? props.selector ?? "");
  const [providerId, setProviderId] = useState(stored?.spec.autoProvision?.providerId ?? "");
  const [providerData, setProviderData] = useState(stored?.spec.autoProvision?.providerData ?? "");
  const matchLabels = text.split("\n").map((line) => line.trim()).filter(Boolean);
  const matcher = useMemo(() => {
    const added = matchLabels.filter((line) => !stored?.spec.matchLabels.includes(line));
    return matcherOf(matchLabels, added, fleet);
  }, [text, fleet]);
  const spec = source === "labels"
    ? { matchLabels }
    : { autoProvision: { ...provision, providerId: providerId.trim(), providerData } };
  const preview = () =>
    propose({
      title: `${stored ? "Change" : "Create"} machine class ${name.trim()}`,
      verb: stored ? "Apply" : "Create",
      plan: () => ({
        steps: [
          stored
            ? update(MachineClass, stored, { spec })
            : creation(MachineClass, name.trim(), { spec }),
        ],
        notes: stored && ["Machines that no longer match stay in their machine sets."],
        follow: [],
      }),
      onDone: props.onClose,
    });
  const title = stored ? `Machine class ${name}` : "New machine class";
  return (
    <Dialog title={title} onClose={props.onClose} wide>
      <Form onSubmit={preview} needs="Operator" disabled={source === "labels" && matcher.problem}>
        <div className="fields">
          {!stored && <TextField label="Name" required value={name} onChange={setName} />}
          <Select label="Machines" options={SOURCES} value={source} onChange={setSource} />
          {source === "provider" && (
            <TextField label="Provider ID" required value={providerId} onChange={setProviderId} />
          )}
        </div>
        {source === "labels"
          ? <SelectorFields text={text} onChange={setText} matcher={matcher} />
          : (
            <TextArea
              label="Provider data"
              rows={8}
              value={providerData}
              onChange={setProviderData}
              hint="YAML in the provider's own format, such as the size of a virtual machine."
            />
          )}
      </Form>
    </Dialog>
  );
}
