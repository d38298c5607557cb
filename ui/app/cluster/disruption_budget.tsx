// SPDX-License-Identifier: AGPL-3.0-or-later

/** The disruption budget of a cluster, and the machines that use it now. @module */

import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { disruptionBudgetOf, drainModeOf } from "../../../resources/cluster/disruption_budget.ts";
import { settingsIn, valuesByLabel } from "../../../resources/cluster/setting_fields.ts";
import { SETTINGS, settingsOf } from "../../../resources/cluster/settings.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { Card } from "../../core/parts/card.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { count, formatList } from "../../core/text/format.ts";
import { clusterOperatorRole, useClusterView, useMembers } from "./cluster_view.ts";
import { useRollingReboot } from "./rolling_reboot.tsx";
import { SettingsDialog } from "./setting_forms.tsx";
import { automaticPresetsOf, ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import {
  ClusterHealthCheckStatus,
  describeCheckStatus,
} from "../../../resources/kubernetes/health_check_status.ts";
import { verbProposal } from "./verb_proposals.ts";

const TYPES = {
  named: [Cluster, ClusterDisruptions, ClusterHealthCheckStatus, ClusterSurvey],
  labelled: [KubernetesHealthCheck],
};

/** Renders the card, which also starts and cancels a rolling reboot. */
export function DisruptionBudgetCard({ id }: { readonly id: string }) {
  const propose = usePropose();
  const [dialog, setDialog] = useParam("dialog");
  const remote = useClusterView(id, TYPES);
  const cluster = remote.value?.(Cluster).get(id)?.metadata;
  const { grants = [], waits = [] } = remote.value?.(ClusterDisruptions).get(id)?.spec ?? {};
  const down = grants.map(({ machine, purpose }) =>
    `${machine} (${DisruptionPurpose[purpose]?.toLowerCase()})`
  );
  const waiting = waits.map(({ machine }) => machine);
  const named = useNamesIn([...down, ...waiting]);
  const rebooting = useMembers(id).value?.filter((row) => row.isRebootRequested) ?? [];
  const needs = clusterOperatorRole(id);
  const cancel = () =>
    propose(
      verbProposal(
        `Cancel the reboots of ${id}`,
        [{ verb: "undo", target: `${id}/reboot` }],
        "Cancel reboots",
      ),
    );
  const actions = [
    { label: "Edit the budget", needs, run: () => setDialog("budget") },
    useRollingReboot(id).action,
  ];
  if (rebooting.length > 0) actions[1] = { label: "Cancel reboots", needs, run: cancel };
  const settings = settingsOf(cluster);
  const jobs = [...remote.value?.(KubernetesHealthCheck).keys() ?? []];
  const budget = disruptionBudgetOf(settings);
  const limit = budget.maxUnavailable === Infinity
    ? "as many as the machine sets allow"
    : count(budget.maxUnavailable, "machine") +
      (budget.isDefault ? ", unless a machine set allows more" : "");
  const presets = automaticPresetsOf(settings, remote.value?.(ClusterSurvey).get(id)?.spec)
    .map((name) => `${name} (detected)`);
  const checks = [settings.healthChecks ?? "", ...presets, ...jobs.map((job) => `Job ${job}`)]
    .filter(Boolean);
  const statuses = remote.value?.(ClusterHealthCheckStatus).get(id)?.spec.checks ?? [];
  const facts = [
    ...Object.entries({
      ...valuesByLabel(settingsIn("Disruptions"), cluster?.annotations ?? {}),
      [SETTINGS.maxUnavailable.label]: limit,
      [SETTINGS.healthChecks.label]: checks.join(", ") || "none",
      [SETTINGS.drain.label]: drainModeOf(settings),
      "Check results": statuses.map(describeCheckStatus).join(". "),
    }).filter(([, value]) => value !== ""),
    ["Down now", named(formatList(down)) || "none"],
    ["Waiting", named(formatList(waiting)) || "none"],
  ] as const;
  return (
    <Card
      title="Disruption budget"
      actions={actions}
      help="clusters/safety#drains"
    >
      <Load of={remote} what="the disruption budget">{() => <Facts items={facts} />}</Load>
      {dialog === "budget" && cluster && (
        <SettingsDialog
          title="Disruption budget"
          group="Disruptions"
          cluster={cluster}
          onClose={() => setDialog("")}
        />
      )}
    </Card>
  );
}
