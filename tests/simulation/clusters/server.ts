// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * One process of a simulated server: the real engine with the real cluster controllers. Only the
 * generation of secrets and configurations and the load balancer are replaced by fakes.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import type { EtcdDiskApi } from "../../../talos/etcd_disk.ts";
import { machineSetNodeController } from "../../../controllers/clusters/allocation/machine_set_node.ts";
import { createNodePort } from "../../../controllers/clusters/allocation/node_port.ts";
import { clusterBootstrapStatusController } from "../../../controllers/clusters/cluster_bootstrap_status.ts";
import { clusterMachineController } from "../../../controllers/clusters/cluster_machine.ts";
import { clusterMachineIdentityController } from "../../../controllers/clusters/cluster_machine_identity.ts";
import { clusterMachineStatusController } from "../../../controllers/clusters/cluster_machine_status.ts";
import { clusterStatusController } from "../../../controllers/clusters/cluster_status.ts";
import { machineSetStatusController } from "../../../controllers/clusters/machine_set_status.ts";
import { clusterMachineConfigStatusController } from "../../../controllers/lifecycle/apply/cluster_machine_config_status.ts";
import { etcdAuditResultController } from "../../../controllers/safety/etcd/etcd_audit_result.ts";
import { etcdRosterController } from "../../../controllers/safety/etcd/etcd_roster.ts";
import { machineSetSlotsController } from "../../../controllers/rollout/scheduler.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { type Runtime, startRuntime } from "../../../lib/cosi/engine/runtime.ts";
import { many, parent } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { faultyState } from "../../../lib/cosi/testing_faults.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import {
  LoadBalancerConfig,
  LoadBalancerStatus,
} from "../../../resources/cluster/cluster_endpoint.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { createClusterTeardownPort } from "../../../server/start/teardown_port.ts";
import { EMPTY_NODES, endpointOf, kubernetesEvidence } from "../evidence_ports.ts";
import type { Site, SitePort } from "./site.ts";
import { NO_BACKUPS } from "../../../controllers/clusters/backup/testing.ts";
import { disruptionControllers } from "../../../controllers/rollout/disruption/testing.ts";
import { recordControllers } from "../../../controllers/rollout/records/controllers.ts";

const LOST = new CodedError("unavailable", "No answer");

/** A server that runs until it is killed. */
export interface SimulatedServer extends Pick<Runtime, "waits"> {
  /** Schedules a crash after this many fault points, which surround each call and write. */
  crashAfter(steps: number): void;
  isDead(): boolean;
  kill(): Promise<void>;
}

/** What a simulation adds to the server. */
export interface ServerExtras {
  readonly controllers?: readonly Controller[];
  /** Is called before each call to Talos or Kubernetes, with the name of the method. */
  readonly onCall?: (name: string) => void;
}

/** Starts a server on the state of a site. */
export function startSimulatedServer(site: Site, extras: ServerExtras = {}): SimulatedServer {
  const { clock, chance } = site;
  let steps = Infinity;
  const fail = (share = 1): void => {
    if (--steps < 0 || chance.happens(site.faultRate * share)) throw LOST;
  };
  const { create, update, teardown, destroy, teardownAndDestroy, watch } = faultyState(site.state, {
    before: async () => {
      if (chance.happens(0.05)) await clock.sleep(chance.below(50));
      fail(0.1);
    },
    after: () => fail(0.1),
  });
  const state: State & StateView = {
    create,
    update,
    teardown,
    destroy,
    teardownAndDestroy,
    watch,
    peek: (ref) => site.state.peek(ref),
    snapshot: (kind, selection) => site.state.snapshot(kind, selection),
    get: (ref) => site.state.get(ref),
    list: (kind, selection) => site.state.list(kind, selection),
    watchKind: (kind, options) => site.state.watchKind(kind, options),
  };
  const runtime = startRuntime({
    state,
    controllers: controllersOf(state, site.connect(fail), site, extras),
    destroys: [Cluster, MachineSet, MachineSetNode, NodeForceDestroyRequest, ConfigPatch, Link],
    clock,
    random: chance.next,
    backoff: { initialMs: 2_000, maximumMs: 20_000 },
    // A periodic resync would hide a missing trigger of a controller.
    resyncMs: 1e9,
    sliceMs: Infinity,
    onFatal: (error) => site.violate(`fatal: ${error}`),
  });
  return {
    waits: runtime.waits,
    crashAfter: (left) => void (steps = Math.min(steps, left)),
    isDead: () => steps < 0,
    kill: async () => {
      steps = -1;
      let isStopped = false;
      const stopping = runtime.stop().finally(() => void (isStopped = true));
      while (!isStopped) await clock.advance(100);
      await stopping;
    },
  };
}

function observed<T extends object>(port: T, onCall: (name: string) => void): T {
  const methods = Object.entries(port).map(([name, method]) => [name, (...args: unknown[]) => {
    onCall(name);
    return method(...args);
  }]);
  return Object.fromEntries(methods);
}

function controllersOf(
  state: State & StateView,
  talos: SitePort,
  site: Site,
  { controllers = [], onCall = () => {} }: ServerExtras,
): Controller[] {
  const ports = {
    talos: observed(talos, onCall),
    clock: site.clock,
    kubernetes: observed({ ...EMPTY_NODES, ...kubernetesEvidence(() => site.machines) }, onCall),
    nodes: createNodePort(state),
    teardown: createClusterTeardownPort(state),
  };
  const inspectEtcd: EtcdDiskApi["inspect"] = async (target, signal) => ({
    state: await talos.hasEtcdData(target, { signal }) ? "data" : "empty",
  });
  return [
    machineSetNodeController(ports),
    clusterMachineController(ports),
    clusterMachineConfigStatusController(ports),
    machineSetSlotsController(ports),
    ...recordControllers({ clock: ports.clock, history: { list: () => [] } }),
    ...disruptionControllers(ports),
    clusterBootstrapStatusController({ ...ports, ...NO_BACKUPS }),
    clusterMachineIdentityController(),
    clusterMachineStatusController(ports),
    machineSetStatusController(ports),
    clusterStatusController(ports),
    etcdRosterController({ ...ports, etcdDisk: { inspect: inspectEtcd } }),
    etcdAuditResultController(),
    CONFIGS,
    BALANCERS,
    ENDPOINTS,
    secretsController(site.secrets),
    ...controllers,
  ];
}

/** The configuration that the simulated server generates. */
export function configText(cluster: string, isControlPlane: boolean, patch?: string): string {
  const type = isControlPlane ? "controlplane" : "worker";
  return `version: v1alpha1\nmachine: {type: ${type}, udev: {rules: ["${patch}"]}}\n` +
    `cluster: {clusterName: ${cluster}}\n`;
}

const CONFIGS = defineController({
  name: "simulation.Configs",
  primary: ClusterMachine,
  inputs: { patch: parent(ConfigPatch, LABEL_CLUSTER) },
  output: ClusterMachineConfig,
  keepsPrimary: false,
  plan: ({ metadata: { labels } }, { patch }): Plan<typeof ClusterMachineConfig> => {
    const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;
    const text = configText(labels[LABEL_CLUSTER] ?? "", isControlPlane, patch?.spec.data);
    return { kind: "write", labels, spec: { data: new TextEncoder().encode(text) } };
  },
});

const BALANCERS = defineController({
  name: "simulation.Balancers",
  primary: Cluster,
  inputs: { planes: many(ClusterMachineStatus, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }) },
  output: LoadBalancerStatus,
  keepsPrimary: false,
  plan: (_cluster, { planes }): Plan<typeof LoadBalancerStatus> => ({
    kind: "write",
    spec: { healthy: planes.some(({ spec }) => spec.ready) },
  }),
});

/** Stands in for the load balancer's configuration. */
export const ENDPOINTS: Controller = defineController({
  name: "simulation.Endpoints",
  primary: Cluster,
  inputs: { planes: many(ClusterMachine, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }) },
  output: LoadBalancerConfig,
  keepsPrimary: false,
  plan: (_cluster, { planes }): Plan<typeof LoadBalancerConfig> =>
    planes.length === 0 ? { kind: "destroy", reason: "the cluster has no control plane" } : {
      kind: "write",
      spec: { endpoints: planes.map(({ metadata }) => endpointOf(metadata.id)) },
    },
});

function secretsController(data: Uint8Array): Controller {
  return defineController({
    name: "simulation.Secrets",
    primary: Cluster,
    output: ClusterSecret,
    keepsPrimary: false,
    plan: (): Plan<typeof ClusterSecret> => ({ kind: "write", spec: { data } }),
  });
}
