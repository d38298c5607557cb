// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the healthy cluster with which a run starts. @module */

import { createHash } from "node:crypto";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { type Content, createResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterConfigVersion,
  ClusterSecret,
} from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ClusterCanaries } from "../../../resources/config/config_verification.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import {
  ANNOTATION_OVERWRITE_OS,
  LABEL_CLUSTER,
  LABEL_FROM_CLASS,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { clusterSecrets } from "../evidence_ports.ts";
import { ProviderJoinConfig } from "../../../resources/link/join_config.ts";
import { AUTOSCALER_PREFIX } from "../../../resources/provider/autoscaling.ts";
import { MachineRequest, MachineRequestSet } from "../../../resources/provider/machine_request.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { CRASHING, REFUSED, UNHEALTHY } from "../upgrade_systems.ts";
import { PROVIDER, provision } from "./provider.ts";
import { Disks, installLine } from "./disks.ts";
import { CONTROL_PLANE, FIRST_VERSION } from "./machine.ts";
import { GOOD_VERSIONS, labelsOf, type User } from "./user.ts";
import { Volume } from "./volumes.ts";
import { CLUSTER, setOf, STEP_MS, type World } from "./world.ts";

/** The number of control planes, and of workers. */
export const SET_SIZE = 3;

/** The Kubernetes version, which never changes. */
export const KUBERNETES = "1.34.1";

const AUTOSCALING = { [`${AUTOSCALER_PREFIX}min`]: "1", [`${AUTOSCALER_PREFIX}max`]: "6" };

/** Long enough for all machines to become healthy. */
const UPTIME_MS = 120_000;

/** Open for the second half of every ten minutes. */
const WINDOW = { cron: "5,15,25,35,45,55 * * * *", duration: "5m" };

/** The Job of a health check. */
export const JOB = "spec: {template: {spec: {containers: [{image: check}]}}}";

/** Starts the machines, and stores what an earlier server process has left. */
export async function createCluster(
  world: World,
  user: User,
  workerCount = SET_SIZE,
): Promise<void> {
  const { chance, clock, etcd } = world;
  const startMs = world.nowMs;
  for (let count = 0; count < SET_SIZE + workerCount; count++) {
    const machine = world.addMachine();
    machine.disks = new Disks(machine.id, ["Talos", "Ceph", "Ceph"]);
    machine.config = user.config + installLine("/dev/sda") +
      (count < SET_SIZE ? CONTROL_PLANE : "");
    machine.keepsKey = chance.happens(0.03);
    machine.start();
    if (machine.isControlPlane) machine.member = etcd.add(machine.id, machine.address, false);
  }
  for (; world.nowMs < startMs + UPTIME_MS; world.advance()) await clock.tick(2 * STEP_MS);
  const workers = world.machines.slice(SET_SIZE).map(({ id }) => id);
  world.volumes = [0, 1].map((at) => new Volume(`volume-${at}`, workers.slice(at)));
  world.advance();

  const create = <T extends ResourceType>(type: T, content: Content<T>, id = CLUSTER, owner = "") =>
    createResource(world.state, type, id, content, owner);
  const inCluster = { [LABEL_CLUSTER]: CLUSTER };
  for (const version of [...GOOD_VERSIONS, CRASHING, REFUSED, UNHEALTHY]) {
    await create(OfferedTalosVersion, {
      spec: { version, compatibleKubernetesVersions: [KUBERNETES] },
    }, version);
  }
  await create(Cluster, {
    spec: { talosVersion: FIRST_VERSION, kubernetesVersion: KUBERNETES },
    annotations: {
      [SETTINGS.maxUnavailable.key]: String(user.budget),
      [SETTINGS.healthChecks.key]: "longhorn",
      [SETTINGS.drain.key]: user.isStrict ? "strict" : "basic",
      [SETTINGS.drainTimeoutMs.key]: chance.pick(["1m", "5m"]),
    },
  });
  if (chance.happens(0.3)) user.windowMs = startMs + 5 * 60_000;
  await create(ClusterMaintenance, {
    spec: {
      windows: user.windowMs > 0 ? [WINDOW] : [],
      controlPlaneWatch: chance.pick(["", "1s"]),
      ...user.hasRepair && { repair: { after: "90s" } },
    },
  });
  if (chance.happens(0.25)) {
    await create(KubernetesHealthCheck, { spec: { job: JOB }, labels: inCluster });
  }
  await create(ConfigPatch, { spec: { data: user.config }, labels: inCluster });
  await create(ClusterBootstrapStatus, { spec: { bootstrapped: true } });
  await create(ClusterConfigVersion, { spec: { version: "v1.12" } });
  await create(ClusterSecret, { spec: { data: await clusterSecrets() } });
  const policy = {
    rolloutWaves: user.hasWaves,
    canaryDrains: chance.happens(0.5),
    confirmDiskOverwrite: user.oldSystems !== "overwritten",
  };
  await create(RiskPolicy, { spec: policy }, RISK_POLICY_ID);
  // No probe runs here, so each of the first machines counts as the canary of every change.
  const canaries = world.machines.map(({ id }) => ({ machine: id }));
  await create(ClusterCanaries, { spec: { canaries } });
  for (const node of world.nodes.values()) node.isPinned = chance.happens(0.15);
  await create(TalosConfig, { spec: {} });
  await create(MachineClass, {
    spec: { matchLabels: ["pool"] },
    annotations: user.oldSystems === "class consents" ? { [ANNOTATION_OVERWRITE_OS]: "true" } : {},
  }, "pool");
  for (const isControlPlane of [true, false]) {
    const { [LABEL_MACHINE_SET]: id, ...labels } = labelsOf(isControlPlane);
    const config = { rolling: { maxParallelism: isControlPlane ? 1 : chance.pick([1, 2]) } };
    const name = user.hasProvider && !isControlPlane ? PROVIDER : "pool";
    const spec = {
      updateStrategy: chance.pick([0, 1, 1]),
      ...!user.hasWaves && { updateStrategyConfig: config },
      upgradeStrategyConfig: config,
      ...chance.happens(0.5) && { deleteStrategy: 1, deleteStrategyConfig: config },
      ...user.hasClass && { machineAllocation: { name, machineCount: SET_SIZE } },
    };
    const annotations = user.hasAutoscaler && !isControlPlane ? AUTOSCALING : {};
    await create(MachineSet, { spec, labels, annotations }, id);
  }
  if (user.hasProvider) await createRequests(world);
  for (const { id, isControlPlane, config = "", boot } of world.machines) {
    const labels = labelsOf(isControlPlane);
    const origin = user.hasClass ? { [LABEL_FROM_CLASS]: "" } : {};
    await create(MachineSetNode, { spec: {}, labels: { ...labels, ...origin } }, id);
    await create(ClusterMachine, { spec: {}, labels }, id, "cluster.ClusterMachineController");
    const spec = {
      clusterMachineConfigVersion: "1",
      clusterMachineConfigSha256: createHash("sha256").update(config).digest("hex"),
      appliedInBoot: boot,
      redactedCurrentMachineConfig: config,
    };
    const owner = "config.ClusterMachineConfigStatusController";
    await create(ClusterMachineConfigStatus, { spec, labels }, id, owner);
  }
}

/** Makes the workers the machines of a provider. */
async function createRequests(world: World): Promise<void> {
  const { state, machines } = world;
  const [set, order] = [setOf(false), { providerId: PROVIDER }];
  const labels = {
    ...labelsOf(false),
    [LABEL_INFRA_PROVIDER_ID]: PROVIDER,
    [LABEL_MACHINE_REQUEST_SET]: set,
  };
  await createResource(state, ProviderJoinConfig, PROVIDER, { spec: {} });
  await createResource(state, MachineClass, PROVIDER, { spec: { autoProvision: order } });
  await createResource(
    state,
    MachineRequestSet,
    set,
    { spec: order },
    "provider.MachineRequestSetController",
  );
  for (const [at, machine] of machines.slice(SET_SIZE).entries()) {
    const id = `${set}-${at}`;
    await createResource(
      state,
      MachineRequest,
      id,
      { spec: {}, labels },
      "provider.MachineRequestController",
    );
    await provision(world, world.get(MachineRequest, id), machine);
  }
}
