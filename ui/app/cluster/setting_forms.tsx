// SPDX-License-Identifier: AGPL-3.0-or-later

/** The forms and the card that derive from the declarations of a cluster's settings. @module */

import { useState } from "react";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  helpOf,
  isPlainSetting,
  type PlainSetting,
  readTypedValue,
  settingsIn,
  valuesByLabel,
} from "../../../resources/cluster/setting_fields.ts";
import {
  SETTING_GROUPS,
  type SettingGroup,
} from "../../../resources/cluster/setting_declaration.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Card } from "../../core/parts/card.tsx";
import { Select, TextArea, TextField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts } from "../../core/parts/page.tsx";
import type { Proposal } from "../../core/preview/proposal.ts";
import { capitalize } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";
import { planMetadata } from "./cluster_proposals.ts";
import { clusterOperatorRole, useClusterView } from "./cluster_view.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

/** The new values of the edited settings. An empty value restores the default. */
type Edits = ReadonlyMap<PlainSetting, string>;

function settingsChange(cluster: Metadata, title: string, edits: Edits): Proposal {
  const { id } = cluster;
  const set = [...edits].flatMap(([{ key }, value]) => value ? [[key, value]] : []);
  const keys = [...edits.keys()].map(({ key }) => key);
  const flags = [...edits].flatMap((
    [{ flag }, value],
  ) => [flag.replace(/ .*/, ""), value || "default"]);
  return {
    title: `Change the ${title.toLowerCase()} of ${id}`,
    plan: async (api) => ({
      ...await planMetadata(api, [cluster], "annotations", Object.fromEntries(set), keys),
      command: ctl("cluster", "set", id, ...flags),
    }),
  };
}

interface FieldProps {
  readonly setting: PlainSetting;
  readonly value: string;
  readonly error: string | false;
  onChange(text: string): void;
}

function SettingField({ setting, ...rest }: FieldProps) {
  const { label, choices, examples, isMultiline, fallback = "default" } = setting;
  const field = { ...rest, label, hint: capitalize(helpOf(setting)) };
  if (choices !== undefined) {
    const options = [
      { value: "", label: "default" },
      ...choices.filter((each) => each !== "default"),
    ];
    return <Select {...field} options={options} />;
  }
  return isMultiline
    ? <TextArea {...field} rows={2} placeholder={fallback} />
    : <TextField {...field} placeholder={fallback} suggestions={examples} />;
}

interface DialogProps {
  readonly title: string;
  readonly group: SettingGroup;
  readonly cluster: Metadata;
  onClose(): void;
}

/** Edits the settings of one group, and writes only the edited ones. */
export function SettingsDialog({ title, group, onClose, ...props }: DialogProps) {
  const [cluster] = useState(props.cluster);
  const [typed, setTyped] = useState<Edits>(new Map());
  const edits: Edits = new Map(
    [...typed].map(([setting, text]) => [setting, readTypedValue(setting, text) ?? ""]),
  );
  const errorOf = (setting: PlainSetting): string | false => {
    const [value, { syntax }] = [edits.get(setting), setting];
    return !!value && syntax !== undefined && !syntax[1](value) && `Enter ${syntax[0]}`;
  };
  return (
    <FormDialog
      title={title}
      onClose={onClose}
      needs={clusterOperatorRole(cluster.id)}
      disabled={edits.size === 0
        ? "Change a value first"
        : [...edits.keys()].map(errorOf).find(Boolean)}
      proposal={() => settingsChange(cluster, title, edits)}
    >
      {settingsIn(group).filter(isPlainSetting).map((setting) => (
        <SettingField
          key={setting.key}
          setting={setting}
          value={typed.get(setting) ?? cluster.annotations[setting.key] ?? ""}
          error={errorOf(setting)}
          onChange={(text) => setTyped((before) => new Map(before).set(setting, text))}
        />
      ))}
    </FormDialog>
  );
}

const TYPES = { named: [Cluster], labelled: [] };

/** The disruption settings have a card of their own. */
const GROUPS = SETTING_GROUPS.filter((group) =>
  group !== "Disruptions" && settingsIn(group).some(isPlainSetting)
);

/** Shows the other settings, with a form for each group. */
export function SettingsCard({ id }: { readonly id: string }) {
  const [dialog, setDialog] = useParam("dialog");
  const remote = useClusterView(id, TYPES);
  const cluster = remote.value?.(Cluster).get(id)?.metadata;
  const open = GROUPS.find((group) => group === dialog);
  const actions = GROUPS.map((group) => ({
    label: `Edit ${group.toLowerCase()}`,
    needs: clusterOperatorRole(id),
    run: () => setDialog(group),
  }));
  const settings = GROUPS.flatMap((group) => settingsIn(group)).filter(isPlainSetting);
  const facts = Object.entries(valuesByLabel(settings, cluster?.annotations ?? {}))
    .map(([label, value]) => [label, value || "default"] as const);
  return (
    <Card title="Other settings" actions={actions} buttons={3} help="reference/annotations">
      <Load of={remote} what="the settings">{() => <Facts items={facts} />}</Load>
      {open && cluster && (
        <SettingsDialog
          key={open}
          title={`Settings for ${open.toLowerCase()}`}
          group={open}
          cluster={cluster}
          onClose={() => setDialog("")}
        />
      )}
    </Card>
  );
}
