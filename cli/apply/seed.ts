// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Describes a running cluster to the controllers, as a server would have stored it after rolling out
 * what the nodes run. So nothing is pending until a step of the run changes the desired state.
 *
 * @module
 */

import { hashText } from "../../controllers/config/config_hash.ts";
import { redactedText, secretHashesOf } from "../../controllers/config/config_text.ts";
import type { InstallImageSource } from "../../controllers/config/install/install_image.ts";
import type { Controller } from "../../lib/cosi/controller.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { type Content, putResource } from "../../lib/cosi/typed.ts";
import type { ValueOf } from "../../lib/lang/config/schema.ts";
import type { ClusterHookStatusSpec } from "../../proto/gen/batuta/hook_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion, ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { SETTINGS, settingsOf } from "../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { KubernetesRollout } from "../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { ClusterHookStatus } from "../../resources/maintenance/disruption.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { setIdOf } from "../../resources/templates/ids.ts";
import { setSpecOf } from "../../resources/templates/specs.ts";
import { RISKS } from "../../server/config/risks_section.ts";
import type { ClusterIdentity } from "../../talos/config/adoption/identity.ts";
import { formatContract, parseContract } from "../../talos/config/contract.ts";
import { COMPONENTS, withVersions } from "../../talos/config/kubernetes_components.ts";
import { bundleToJson } from "../../talos/config/secrets/bundle.ts";
import { pemToBase64 } from "../../talos/config/secrets/pem.ts";
import type { ApplyPlan, PlannedNode } from "./plan.ts";
import type { ApplySettings } from "./settings.ts";
import { componentVersionsOf, type Installer, listRunningVersions } from "./versions.ts";

const ROLES = {
  controlplane: { kind: "ControlPlane", label: LABEL_CONTROL_PLANE_ROLE },
  worker: { kind: "Workers", label: LABEL_WORKER_ROLE },
} as const;

/** The server's defaults for rollouts. Its other keys concern work that a run never does. */
function defaultPolicy(): Content<typeof RiskPolicy>["spec"] {
  const { canaryReboots, canaryDrains, keepReplicas } = RISKS.read(
    {},
    "risks",
    () => {},
  ) as ValueOf<typeof RISKS>;
  return { canaryReboots, canaryDrains, keepReplicas };
}

/** What the controllers start from. */
export interface Seed {
  readonly plan: ApplyPlan;
  readonly identity: ClusterIdentity;
  readonly settings: ApplySettings;
  /** The hooks that an earlier run has begun. */
  readonly hooks: ClusterHookStatusSpec | undefined;
}

/**
 * A machine with any patch gets its file, and any other its earlier text. So the canary, the hold
 * and the rollback of a patch work on files. Of the earlier text, an upgrade changes only the
 * components whose turn has come, so a repeated run lowers none.
 */
export function installImagesOf({ nodes, talos, kubernetes }: ApplyPlan): InstallImageSource {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const known = listRunningVersions(nodes);
  const factory = talos?.installers.values().find(({ schematic }) => schematic !== undefined);
  return {
    factoryHost: factory?.image.replace(/\/.*/, "") ?? "",
    template: undefined,
    render(machine, patchIds, components) {
      const { text = "", config = "" } = byId.get(machine) ?? {};
      if (patchIds.length > 0) return text;
      const due = Object.entries(components?.versions ?? {})
        .filter(([, version]) => version === kubernetes?.version);
      return due.length === 0
        ? config
        : withVersions(config, { versions: Object.fromEntries(due), known });
    },
  };
}

/** The risk check cannot look into an image that no factory names. */
function customInstallerOf(installer: Installer | undefined): Record<string, string> {
  if (installer === undefined || installer.schematic !== undefined) return {};
  return { [SETTINGS.installerImage.key]: installer.image.replace(/:[^:/]*(?:@.*)?$/, "") };
}

/** The state of an upgrade whose earlier version is wanted again. */
function revertOf(
  { nodes }: ApplyPlan,
  version: string,
): Content<typeof KubernetesRollout>["spec"] {
  const running = nodes.map(({ id, role, running }) =>
    [id, componentVersionsOf(running, role)] as const
  );
  const components = COMPONENTS.map((component) => {
    const machines = running.map(([id, own]) => [id, own.get(component) ?? version])
      .filter(([, own]) => own !== version);
    return [component, { version, machines: Object.fromEntries(machines) }];
  });
  return {
    version,
    target: version,
    isReverting: true,
    knownVersions: listRunningVersions(nodes),
    components: Object.fromEntries(components),
  };
}

/** Only one worker at a time reboots, unless the user has raised the budget. */
function specOfSet(role: PlannedNode["role"], { annotations }: ApplySettings, size: number) {
  const { maxUnavailable = 1 } = settingsOf({ annotations });
  if (role === "controlplane" || maxUnavailable === 1) return setSpecOf(ROLES[role]);
  const rolling = { maxParallelism: Math.min(maxUnavailable, size) };
  return setSpecOf({
    ...ROLES[role],
    updateStrategy: { type: "Unset" },
    upgradeStrategy: { type: "Rolling", rolling },
  });
}

function appliedOf({ config, talosVersion, schematic, boot }: PlannedNode) {
  const [data, sha256] = [new TextEncoder().encode(config), hashText(config)];
  return {
    clusterMachineConfigSha256: sha256,
    redactedCurrentMachineConfig: redactedText(data),
    secretHashes: secretHashesOf(data),
    secretHashesSha256: sha256,
    talosVersion: `v${talosVersion}`,
    schematicId: schematic,
    appliedInBoot: boot,
  };
}

/** Must precede the start of the controllers, some of whose outputs it writes in their names. */
export async function seedCluster(
  state: StateCore,
  controllers: readonly Controller[],
  { plan, identity: { bundle, clusterName: id }, settings, hooks }: Seed,
): Promise<void> {
  const put = <T extends ResourceType>(type: T, id: string, content: Content<T>) => {
    const owner = controllers.find(({ output }) => output?.type === type)?.name;
    return putResource(state, type, { id, ...content }, owner);
  };
  const { nodes, kubernetes } = plan;
  const ofCluster = { [LABEL_CLUSTER]: id };
  // A node with another version keeps it until an upgrade is requested, as after an adoption.
  const talosVersion = (nodes.find(({ id }) => plan.talos?.installers.has(id)) ?? nodes[0])
    ?.talosVersion ?? "";
  const knownVersions = listRunningVersions(nodes);
  const [kubernetesVersion = ""] = knownVersions;
  await put(RiskPolicy, RISK_POLICY_ID, { spec: defaultPolicy() });
  await put(Cluster, id, {
    spec: { talosVersion, kubernetesVersion },
    annotations: {
      ...settings.annotations,
      ...kubernetes?.isRevert && { [ANNOTATION_CLUSTER_LOCKED]: "" },
    },
  });
  if (kubernetes && knownVersions.length > 1) {
    // The pre-checks would take the versions of an unfinished upgrade for pinned ones.
    const spec = kubernetes.isRevert
      ? revertOf(plan, kubernetesVersion)
      : { version: kubernetesVersion, target: kubernetesVersion, knownVersions };
    await put(KubernetesRollout, id, { spec, labels: ofCluster });
  }
  await put(ClusterMaintenance, id, { spec: settings.maintenance });
  if (hooks) await put(ClusterHookStatus, id, { spec: hooks, labels: ofCluster });
  await put(ClusterSecret, id, { spec: { data: new TextEncoder().encode(bundleToJson(bundle)) } });
  // The connection has the client certificate. A target with credentials is that of a member.
  const ca = pemToBase64(bundle.certs.os.crt);
  await put(TalosConfig, id, { spec: { ca, crt: ca } });
  const version = formatContract(parseContract(talosVersion));
  await put(ClusterConfigVersion, id, { spec: { version } });
  const etcdMachines = nodes.filter(({ role }) => role === "controlplane").map((node) => node.id);
  await put(ClusterBootstrapStatus, id, { spec: { bootstrapped: true, etcdMachines } });
  for (const [role, members] of Map.groupBy(nodes, (node) => node.role)) {
    const [set, ofSet] = [setIdOf(id, ROLES[role]), { ...ofCluster, [ROLES[role].label]: "" }];
    await put(MachineSet, set, { spec: specOfSet(role, settings, members.length), labels: ofSet });
    const labels = { ...ofSet, [LABEL_MACHINE_SET]: set };
    for (const node of members) {
      const annotations = customInstallerOf(plan.talos?.installers.get(node.id));
      await put(MachineSetNode, node.id, { spec: {}, labels, annotations });
      await put(ClusterMachine, node.id, { spec: { kubernetesVersion }, labels });
      await put(ClusterMachineConfigStatus, node.id, { spec: appliedOf(node), labels });
      // A node that is down now is no new machine, whose failure the views would leave out.
      await put(ClusterMachineStatus, node.id, {
        spec: {},
        labels,
        annotations: { [ANNOTATION_WAS_READY]: "" },
      });
      await put(SchematicConfiguration, node.id, {
        spec: { talosVersion, schematicId: node.schematic },
        labels: ofCluster,
      });
    }
  }
}
