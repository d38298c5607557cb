// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the healthy cluster with which a run starts. @module */

import { createHash } from "node:crypto";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { type Content, createResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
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
import { clusterSecrets } from "../evidence_ports.ts";
import { ProviderJoinConfig, SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { AUTOSCALER_PREFIX } from "../../../resources/provider/autoscaling.ts";
import { MachineRequest, MachineRequestSet } from "../../../resources/provider/machine_request.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { FIRST_CONTRACT } from "../world/versions.ts";
import { redactedText } from "../../../controllers/config/config_text.ts";
import { DefaultJoinToken } from "../../../resources/link/join_token.ts";
import { PROVIDER, provision } from "./provider.ts";
import { Disks } from "../world/disks.ts";
import type { Machine } from "../world/machine.ts";
import { DEFAULT_POLICY, DEFAULT_SHARE } from "../world/profile.ts";
import type { User } from "./user.ts";
import type { Site } from "./site.ts";
import { BAD_KUBERNETES, GOOD_KUBERNETES } from "./versions.ts";
import type { ApplicationName } from "../../support/applications/manifests.ts";
import { addWorkloads } from "../applications/deployment.ts";
import { HookJobs, HOOKS } from "../world/hook_jobs.ts";
import { Volume } from "../world/volumes.ts";
import { CLUSTER, JOB, labelsOf, setOf, STEP_MS, type World } from "../world/world.ts";
import { Adapters } from "../server/adapters.ts";
import { parseConfig } from "../world/configs.ts";

/** The Kubernetes version with which the cluster starts. */
export const KUBERNETES = GOOD_KUBERNETES[0];

const AUTOSCALING = { [`${AUTOSCALER_PREFIX}min`]: "1", [`${AUTOSCALER_PREFIX}max`]: "6" };

/** Long enough for all machines to become healthy. */
const UPTIME_MS = 120_000;

/** Open for the second half of every ten minutes. */
const WINDOW = { cron: "5,15,25,35,45,55 * * * *", duration: "5m" };

/** The controllers that generate the first configurations. They make no calls to machines. */
const GENERATORS =
  /^cluster\.(Cluster(Secrets|Uuid|ConfigVersion|Endpoint)|LoadBalancerConfig|TalosConfig)|^config\.(?!ClusterMachineConfigStatus|MachinePendingUpdates)/;

/** The optional parts of a cluster. */
export interface Extras {
  readonly hasHooks?: boolean;
  readonly applications?: readonly ApplicationName[];
}

/** Starts the machines, and stores what an earlier server process has left. */
export async function createCluster(site: Site, extras: Extras = {}): Promise<void> {
  const { world, user, base } = site;
  const { chance, clock, etcd, machines, profile } = world;
  const startMs = world.nowMs;
  if (profile.hasWindows) user.windowMs = startMs + 5 * 60_000;
  while (machines.length < profile.controlPlanes + profile.workers) {
    const machine = world.addMachine();
    machine.version = machine.installed = profile.talos.good[0];
    machine.disks = new Disks(machine.id, ["Talos", "Ceph", "Ceph"]);
    machine.keepsKey = chance.happens(0.03);
  }
  await createResources(world, user, extras);
  await base.publishCatalogue();
  base.runsController = (name) => GENERATORS.test(name);
  for (let step = 0; step < 3; step++) await base.step(STEP_MS);
  await base.stopServer();
  base.runsController = () => true;
  for (const machine of machines) {
    await install(world, machine);
    if (machine.isControlPlane) machine.member = etcd.add(machine.hostname, machine.address, false);
  }
  for (; world.nowMs < startMs + UPTIME_MS; world.advance()) await clock.tick(2 * STEP_MS);
  const workers = machines.slice(profile.controlPlanes).map(({ id }) => id);
  world.volumes = [0, 1].map((at) => new Volume(`volume-${at}`, workers.slice(at)));
  world.advance();
  for (const node of world.nodes.values()) node.isPinned = chance.happens(0.15);
  const adapters = new Adapters(world);
  await adapters.report(0);
  await adapters.close();
  base.lateShare = 0.2;
  if (extras.hasHooks) site.hooks = new HookJobs(base);
  if (extras.applications) site.workloads = await addWorkloads(base, extras.applications);
}

/** Boots a machine with its generated configuration, and records that as applied. */
async function install(world: World, machine: Machine): Promise<void> {
  const { metadata: { id, labels, version }, spec: { data, generationError } } = world.get(
    ClusterMachineConfig,
    machine.id,
  );
  if (generationError !== "") throw new TypeError(generationError);
  machine.config = parseConfig(data);
  machine.start();
  const spec = {
    clusterMachineConfigVersion: String(version),
    clusterMachineConfigSha256: createHash("sha256").update(data).digest("hex"),
    appliedInBoot: machine.boot,
    redactedCurrentMachineConfig: redactedText(data),
  };
  const owner = "config.ClusterMachineConfigStatusController";
  await createResource(world.state, ClusterMachineConfigStatus, id, { spec, labels }, owner);
}

async function createResources(world: World, user: User, { hasHooks }: Extras): Promise<void> {
  const { chance, profile } = world;
  const create = <T extends ResourceType>(type: T, content: Content<T>, id = CLUSTER, owner = "") =>
    createResource(world.state, type, id, content, owner);
  const inCluster = { [LABEL_CLUSTER]: CLUSTER };
  const { good, crashing, refused, unhealthy } = profile.talos;
  for (const version of [...good, crashing, refused, unhealthy]) {
    await create(OfferedTalosVersion, {
      spec: { version, compatibleKubernetesVersions: [...GOOD_KUBERNETES, ...BAD_KUBERNETES] },
    }, version);
  }
  await create(Cluster, {
    spec: { talosVersion: good[0], kubernetesVersion: KUBERNETES },
    annotations: {
      [SETTINGS.contract.key]: FIRST_CONTRACT,
      [SETTINGS.maxUnavailable.key]: String(profile.budget),
      [SETTINGS.healthChecks.key]: "longhorn",
      [SETTINGS.drain.key]: profile.isStrict ? "strict" : "basic",
      [SETTINGS.drainTimeoutMs.key]: chance.pick(["1m", "5m"]),
      ...hasHooks && { [SETTINGS.hooks.key]: HOOKS },
    },
  });

  await create(ClusterMaintenance, {
    spec: {
      windows: user.windowMs > 0 ? [WINDOW] : [],
      controlPlaneWatch: chance.pick(["", "1s"]),
      ...profile.hasRepair && { repair: { after: "90s", replaceAfter: "90s" } },
    },
  });
  if (chance.happens(0.25)) {
    await create(KubernetesHealthCheck, { spec: { job: JOB }, labels: inCluster });
  }
  for (const { id, ...patch } of user.patches.resources) await create(ConfigPatch, patch, id);
  await create(DefaultJoinToken, { spec: { tokenId: "token" } }, "default");
  await create(SiderolinkAPIConfig, {
    spec: {
      machineApiAdvertisedUrl: "grpc://server.example:8090",
      eventsPort: 8091,
      logsPort: 8092,
    },
  }, "config");
  await create(ClusterBootstrapStatus, { spec: { bootstrapped: true } });
  const secrets = { spec: { data: await clusterSecrets() } };
  await create(ClusterSecret, secrets, CLUSTER, "cluster.ClusterSecretsController");
  const policy = {
    ...DEFAULT_POLICY,
    automaticDefragmentation: profile.hasAutomaticDefragmentation,
    bootWithoutServer: profile.hasAddressList,
    ...!chance.happens(DEFAULT_SHARE) &&
      { [chance.pick(["canaryDrains", "canaryReboots", "keepReplicas"])]: false },
  };
  await create(RiskPolicy, { spec: policy }, RISK_POLICY_ID);

  await create(MachineClass, {
    spec: { matchLabels: ["pool"] },
    annotations: profile.oldSystems === "class consents"
      ? { [ANNOTATION_OVERWRITE_OS]: "true" }
      : {},
  }, "pool");
  for (const isControlPlane of [true, false]) {
    const { [LABEL_MACHINE_SET]: id, ...labels } = labelsOf(isControlPlane);
    const config = { rolling: { maxParallelism: isControlPlane ? 1 : chance.pick([1, 2]) } };
    const name = profile.hasProvider && !isControlPlane ? PROVIDER : "pool";
    const spec = {
      updateStrategy: chance.pick([0, 1, 1]),
      ...!profile.hasWaves && { updateStrategyConfig: config },
      upgradeStrategyConfig: config,
      ...chance.happens(0.5) && { deleteStrategy: 1, deleteStrategyConfig: config },
      ...profile.hasClass &&
        {
          machineAllocation: {
            name,
            machineCount: isControlPlane ? profile.controlPlanes : profile.workers,
          },
        },
    };
    const annotations = profile.hasAutoscaler && !isControlPlane ? AUTOSCALING : {};
    await create(MachineSet, { spec, labels, annotations }, id);
  }
  if (profile.hasProvider) await createRequests(world);
  for (const [at, { id }] of world.machines.entries()) {
    const labels = labelsOf(at < profile.controlPlanes);
    const origin = profile.hasClass ? { [LABEL_FROM_CLASS]: "" } : {};
    await create(MachineSetNode, { spec: {}, labels: { ...labels, ...origin } }, id);
    await create(
      ClusterMachine,
      { spec: { kubernetesVersion: KUBERNETES }, labels },
      id,
      "cluster.ClusterMachineController",
    );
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
  for (const [at, machine] of machines.slice(world.profile.controlPlanes).entries()) {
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
