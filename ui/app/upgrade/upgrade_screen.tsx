// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Upgrade page of a cluster: shows the plan before an upgrade and the progress during it.
 *
 * @module
 */

import { useMemo } from "react";
import { type LiveView, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { compareVersions, talosMinor } from "../../../lib/lang/version.ts";
import type { ClusterSpec } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { nameOf } from "../../../resources/cluster/upgrade_summary.ts";
import {
  KubernetesRollout,
  KubernetesUpgradeStatus,
} from "../../../resources/kubernetes/upgrade.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import { ANNOTATION_MACHINE_LOCKED, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import {
  talosOf,
  whyNoKubernetesStep,
  whyNoTalosStep,
} from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { path, useHost, useParam } from "../../core/hooks/host.ts";
import { useResource, useResources } from "../../core/hooks/resources.ts";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Form, Select } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { LongText, Table } from "../../core/parts/table.tsx";
import { Code } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { capitalize } from "../../core/text/format.ts";
import { BlockedNotices, HealthBadge, NoCluster } from "../cluster/cluster_parts.tsx";
import {
  clusterBreadcrumbs,
  clusterOperatorRole,
  useClusterView,
} from "../cluster/cluster_view.ts";
import { usePause } from "../cluster/maintenance.tsx";
import { isSettled, useProgress } from "../cluster/progress_hook.ts";
import { BootstrapManifests } from "../cluster/workloads_tab.tsx";
import { ClusterProgress } from "../progress/cluster_progress.tsx";
import { Gates } from "./gates.tsx";
import { upgradeProposal } from "./upgrade_proposals.ts";
import { summarizeRows, type UpgradeRow, upgradeRows } from "./upgrade_rows.ts";
import { planSkips } from "../../core/operations/skip_plan.ts";

const TYPES = {
  named: [TalosUpgradeStatus, KubernetesUpgradeStatus, KubernetesRollout, KubernetesStatus],
  labelled: [MachineUpgrade, ClusterMachineStatus, MachineSet, MachineSetNode],
};

interface UpgradeProps {
  readonly cluster: Resource<typeof Cluster>;
  readonly view: LiveView;
}

/** Renders the Upgrade page. The parameter is the cluster name. */
export function UpgradeScreen({ params: [id = ""] }: { readonly params: readonly string[] }) {
  const propose = usePropose();
  const [stored, followed] = [useResource(Cluster, id), useClusterView(id, TYPES)];
  const pause = usePause(id, "Pause");
  const progress = useProgress(id).value;
  const { upgrade, operations = [] } = progress ?? {};
  const running = operations.find(({ kind }) => kind === "talos" || kind === "kubernetes");
  const rebootAnyway: Action = {
    label: "Reboot anyway",
    needs: clusterOperatorRole(id),
    run: () => propose(upgradeProposal(`Reboot anyway: ${id}`, id, { rebootAnyway: true })),
  };
  const actions = running?.kind === "talos" ? [rebootAnyway] : [];
  return (
    <Page
      title="Upgrade"
      crumbs={clusterBreadcrumbs(id)}
      actions={stored.value ? [pause.action, ...actions] : []}
      why={[refOf(Cluster, id)]}
      isHealthy={isSettled(progress)}
      summary={upgrade?.isComplete ? capitalize(upgrade.text) : ""}
    >
      <Load of={stored} what="the cluster" empty={<NoCluster id={id} />}>
        {(cluster) => (
          <Load of={followed} what="the upgrade">
            {(view) => <Upgrade cluster={cluster} view={view} />}
          </Load>
        )}
      </Load>
      {pause.dialog}
    </Page>
  );
}

function Upgrade({ cluster, view }: UpgradeProps) {
  const { metadata: { id }, spec } = cluster;
  const [talos, setTalos] = useParam("talos", spec.talosVersion);
  const [kubernetes, setKubernetes] = useParam("kubernetes", spec.kubernetesVersion);
  const wanted = { ...spec, talosVersion: talos, kubernetesVersion: kubernetes };
  const isPlan = talos !== spec.talosVersion || kubernetes !== spec.kubernetesVersion;
  const { isDone, isComplete } = useProgress(id).value?.upgrade ?? {};
  return (
    <div className="stack">
      <BlockedNotices cluster={cluster} />
      {!isComplete && (
        <ClusterProgress
          id={id}
          only={["talos", "kubernetes", "manifests"]}
          controlOf={(machine) =>
            machine.state !== "done" && !machine.isControlPlane && (
              <SkipButton cluster={id} view={view} machine={machine} />
            )}
        />
      )}
      {isDone && !isComplete && <BootstrapManifests id={id} />}
      <div className="split">
        <Versions {...{ cluster, wanted, setTalos, setKubernetes }} />
        <Gates cluster={cluster} view={view} wanted={wanted} />
      </div>
      {(isPlan || isDone) && <Machines {...{ cluster, view, wanted, isPlan }} />}
      {[...view(MachineUpgrade)].filter(([, { spec }]) => spec.log.length > 0).slice(0, 3).map((
        [machine, { spec }],
      ) => (
        <Card key={machine} title={`Last log lines of ${nameOf(view, machine)}`}>
          <Code label={`Kernel log of ${nameOf(view, machine)}`} text={spec.log.join("\n")} copy />
        </Card>
      ))}
      {isComplete && !isPlan && <BootstrapManifests id={id} />}
    </div>
  );
}

interface VersionsProps extends Pick<UpgradeProps, "cluster"> {
  readonly wanted: ClusterSpec;
  setTalos(version: string): void;
  setKubernetes(version: string): void;
}

function Versions({ cluster, wanted, setTalos, setKubernetes }: VersionsProps) {
  const { metadata: { id }, spec } = cluster;
  const { talosVersion: talos, kubernetesVersion: kubernetes } = wanted;
  const propose = usePropose();
  const offered = useResources(OfferedTalosVersion).value ?? [];
  const contract = useResource(ClusterConfigVersion, id).value?.spec.version ?? "";
  const request = {
    ...talos !== spec.talosVersion && { talos },
    ...kubernetes !== spec.kubernetesVersion && { kubernetes },
  };
  // The page follows the cluster again, or an undo would turn these versions back into a plan.
  const onApplied = (): void => {
    setTalos(spec.talosVersion);
    setKubernetes(spec.kubernetesVersion);
  };
  const word = useProgress(id).value?.upgrade?.isDone === false ? "target" : "current";
  const optionsOf = (present: string, ...others: string[]) =>
    [...new Set([present, ...others])].sort((a, b) => compareVersions(b, a)).map((value) => ({
      value,
      label: value === present ? `${value} (${word})` : value,
    }));
  const talosVersions = offered.filter((each) => talosMinor(talosOf(each)) >= talosMinor(contract))
    .map(({ metadata }) => metadata.id).filter((version) =>
      whyNoTalosStep(version, spec.talosVersion) === undefined &&
      whyNoTalosStep(spec.talosVersion, version) === undefined
    );
  const kubernetesVersions =
    offered.find(({ metadata }) => metadata.id === talos)?.spec.compatibleKubernetesVersions
      .filter((version) => whyNoKubernetesStep(spec.kubernetesVersion, version) === undefined) ??
      [];
  return (
    <Card title="Versions" summary="Talos is upgraded first" help="clusters/upgrade">
      <Form
        submit="Preview"
        needs={clusterOperatorRole(id)}
        disabled={Object.keys(request).length === 0 && "Choose another version"}
        onSubmit={() =>
          propose({ ...upgradeProposal(`Upgrade ${id}`, id, request), verb: "Start", onApplied })}
      >
        <div className="fields">
          <Select
            label="Talos"
            value={talos}
            onChange={setTalos}
            options={optionsOf(spec.talosVersion, talos, ...talosVersions)}
          />
          <Select
            label="Kubernetes"
            value={kubernetes}
            onChange={setKubernetes}
            options={optionsOf(spec.kubernetesVersion, kubernetes, ...kubernetesVersions)}
          />
        </div>
      </Form>
    </Card>
  );
}

function Machines(
  { cluster, view, wanted, isPlan }: UpgradeProps & { wanted: ClusterSpec; isPlan: boolean },
) {
  const rows = useMemo(() => upgradeRows(view, cluster, wanted), [
    view,
    cluster,
    wanted.talosVersion,
    wanted.kubernetesVersion,
  ]);
  return (
    <Card
      title={isPlan ? "Plan" : "Machines"}
      summary={summarizeRows(rows, isPlan)}
      flush={rows.length > 0}
    >
      {rows.length === 0
        ? (
          <p className="muted">
            No machine is installed yet in this cluster. Machines that join later get these
            versions.
          </p>
        )
        : <UpgradeTable id={cluster.metadata.id} view={view} rows={rows} />}
    </Card>
  );
}

function SkipButton({ cluster, view, machine }: {
  readonly cluster: string;
  readonly view: LiveView;
  readonly machine: { readonly id: string; readonly name: string };
}) {
  const propose = usePropose();
  const isLocked = ANNOTATION_MACHINE_LOCKED in
    (view(MachineSetNode).get(machine.id)?.metadata.annotations ?? {});
  const label = isLocked ? "Resume" : "Skip";
  return (
    <Button
      label={label}
      kind="quiet"
      needs={clusterOperatorRole(cluster)}
      run={() =>
        propose({
          title: `${label} ${machine.name}`,
          plan: (api) => planSkips(api, label, [machine]),
        })}
    />
  );
}

function UpgradeTable(
  { id, view, rows }: { id: string; view: LiveView; rows: readonly UpgradeRow[] },
) {
  const { navigate } = useHost();
  const skip = ({ tone, name, machine: { metadata } }: UpgradeRow) =>
    tone !== "running" && !(LABEL_CONTROL_PLANE_ROLE in metadata.labels) && (
      <SkipButton cluster={id} view={view} machine={{ id: metadata.id, name }} />
    );
  return (
    <Table
      label="Machines and their versions"
      rows={rows}
      idOf={({ machine }) => machine.metadata.id}
      onOpen={({ machine }) => navigate(path`/machines/${machine.metadata.id}`)}
      columns={[
        { title: "Machine", cell: (row) => row.name, width: 126 },
        { title: "State", cell: (row) => <HealthBadge {...row} />, width: 110, grow: 0 },
        {
          title: "Set",
          isSpare: true,
          cell: (row) => row.set.replace(`${id}-`, ""),
          width: 124,
          grow: 0,
        },
        { title: "Talos", isSpare: true, cell: (row) => row.talos, width: 140, grow: 0 },
        { title: "Kubernetes", isSpare: true, cell: (row) => row.kubernetes, width: 130, grow: 0 },
        {
          title: "Details",
          isSpare: true,
          cell: ({ text }) => <LongText value={text} />,
          width: 220,
          grow: 2,
        },
        { title: "", cell: skip, width: 90, grow: 0 },
      ]}
    />
  );
}
