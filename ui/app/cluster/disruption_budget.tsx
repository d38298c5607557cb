// SPDX-License-Identifier: AGPL-3.0-or-later

/** The disruption budget of a cluster, its form, and the machines that use it now. @module */

import { useState } from "react";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { disruptionBudgetOf, drainModeOf } from "../../../resources/cluster/disruption_budget.ts";
import { SETTINGS, settingsOf } from "../../../resources/cluster/settings.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { Card } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, Select, TextField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { type Proposal, usePropose } from "../../core/preview/proposal.ts";
import { count, formatList } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";
import { planMetadata } from "./cluster_proposals.ts";
import { clusterOperatorRole, useClusterView, useMembers } from "./cluster_view.ts";
import { rebootCancellation, useRollingReboot } from "./rolling_reboot.tsx";

const TYPES = { named: [Cluster, ClusterDisruptions], labelled: [KubernetesHealthCheck] };

/** The settings of the form, by the flag of `ctl cluster set`. */
const FIELDS = {
  "--max-unavailable": SETTINGS.maxUnavailable,
  "--failure-domain": SETTINGS.failureDomain,
  "--drain": SETTINGS.drain,
  "--drain-timeout": SETTINGS.drainTimeoutMs,
} as const;

type Flag = keyof typeof FIELDS;

const DRAIN_MODES = [
  { value: "", label: "The server's default" },
  { value: "strict", label: "strict" },
  { value: "basic", label: "basic" },
  { value: "none", label: "none" },
];

/** Writes only the edited settings. An empty value restores the default. */
function budgetChange(id: string, edits: readonly (readonly [Flag, string])[]): Proposal {
  const set = edits.flatMap(([flag, value]) => value ? [[FIELDS[flag].key, value]] : []);
  const keys = edits.map(([flag]) => FIELDS[flag].key);
  const flags = edits.flatMap(([flag, value]) => [flag, value || "default"]);
  return {
    title: `Set the disruption budget of ${id}`,
    plan: async (api) => ({
      ...await planMetadata(api, [id], "annotations", Object.fromEntries(set), keys),
      notes: ["Applies to the next machine that an upgrade, a change or a reboot takes down."],
      command: ctl("cluster", "set", id, ...flags),
    }),
  };
}

function BudgetDialog({ cluster, onClose }: { cluster: Metadata; onClose(): void }) {
  const propose = usePropose();
  const [typed, setTyped] = useState<ReadonlyMap<Flag, string>>(new Map());
  const edits = [...typed].map(([flag, text]) =>
    [flag, flag === "--failure-domain" ? text.trim() : text.trim().toLowerCase()] as const
  );
  const errorOf = (flag: Flag): string | false => {
    const [syntax, isValid] = FIELDS[flag].syntax;
    return edits.some(([one, value]) => one === flag && value !== "" && !isValid(value)) &&
      `Enter ${syntax}`;
  };
  const field = (flag: Flag) => ({
    value: typed.get(flag) ?? cluster.annotations[FIELDS[flag].key] ?? "",
    onChange: (text: string) => setTyped((before) => new Map(before).set(flag, text)),
    error: errorOf(flag),
  });
  return (
    <Dialog title="Disruption budget" onClose={onClose}>
      <Form
        needs={clusterOperatorRole(cluster.id)}
        disabled={edits.length === 0
          ? "Change a value first"
          : edits.map(([flag]) => errorOf(flag)).find(Boolean)}
        onSubmit={() => propose({ ...budgetChange(cluster.id, edits), onDone: onClose })}
      >
        <TextField
          label="Max unavailable"
          {...field("--max-unavailable")}
          placeholder="default"
          hint="How many machines may be down at once: a number, or unlimited."
        />
        <TextField
          label="Failure domain"
          {...field("--failure-domain")}
          suggestions={["topology.kubernetes.io/zone"]}
          hint="A node or machine label. Machines are down at once only if they share its value."
        />
        <Select label="Drain" {...field("--drain")} options={DRAIN_MODES} />
        <TextField
          label="Drain timeout"
          {...field("--drain-timeout")}
          placeholder={SETTINGS.drainTimeoutMs.fallback}
        />
      </Form>
    </Dialog>
  );
}

/** Renders the card, which also starts and cancels a rolling reboot. */
export function DisruptionBudgetCard({ id }: { readonly id: string }) {
  const propose = usePropose();
  const [dialog, setDialog] = useParam("dialog");
  const remote = useClusterView(id, TYPES);
  const policy = useExisting(RiskPolicy, RISK_POLICY_ID).value;
  const cluster = remote.value?.(Cluster).get(id)?.metadata;
  const { grants = [], waits = [] } = remote.value?.(ClusterDisruptions).get(id)?.spec ?? {};
  const down = grants.map(({ machine, purpose }) =>
    `${machine} (${DisruptionPurpose[purpose]?.toLowerCase()})`
  );
  const waiting = waits.map(({ machine }) => machine);
  const named = useNamesIn([...down, ...waiting]);
  const rebooting = useMembers(id).value?.filter((row) => row.isRebootRequested) ?? [];
  const needs = clusterOperatorRole(id);
  const cancel = () => propose(rebootCancellation(id, rebooting));
  const actions = [
    { label: "Edit the budget", needs, run: () => setDialog("budget") },
    useRollingReboot(id).action,
  ];
  if (rebooting.length > 0) actions[1] = { label: "Cancel reboots", needs, run: cancel };
  const settings = settingsOf(cluster);
  const jobs = [...remote.value?.(KubernetesHealthCheck).keys() ?? []];
  const budget = disruptionBudgetOf(settings, policy, jobs.length > 0);
  const limit = budget.maxUnavailable === Infinity
    ? "as many as the machine sets allow"
    : count(budget.maxUnavailable, "machine") +
      (budget.isDefault ? ", unless a machine set allows more" : "");
  const { key, fallback } = SETTINGS.drainTimeoutMs;
  const checks = [settings.healthChecks ?? "", ...jobs.map((job) => `Job ${job}`)].filter(Boolean);
  const facts = [
    ["Max unavailable", limit],
    ["Failure domain", budget.failureDomain ?? "none"],
    ["Health checks", checks.join(", ") || "none"],
    [
      "Drain",
      `${drainModeOf(settings, policy)}, for up to ${cluster?.annotations[key] ?? fallback}`,
    ],
    ["Down now", named(formatList(down)) || "none"],
    ["Waiting", named(formatList(waiting)) || "none"],
  ] as const;
  return (
    <Card
      title="Disruption budget"
      actions={actions}
      help="clusters/safety#drains-and-poddisruptionbudgets"
    >
      <Load of={remote} what="the disruption budget">{() => <Facts items={facts} />}</Load>
      {dialog === "budget" && cluster && (
        <BudgetDialog
          cluster={cluster}
          onClose={() => setDialog("")}
        />
      )}
    </Card>
  );
}
