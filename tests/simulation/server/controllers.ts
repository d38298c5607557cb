// SPDX-License-Identifier: AGPL-3.0-or-later

/** The server's own catalogue of controllers, connected to the simulated world. @module */

import { type Adapters, controllerCatalogue } from "../../../controllers/catalogue.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { createHash } from "node:crypto";
import type { SchematicPort } from "../../../controllers/config/image/schematic_change.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { createClusterTeardownPort } from "../../../server/start/teardown_port.ts";
import type { Api } from "./api.ts";
import { machineCalls, type Network } from "./network.ts";
import type { Ports } from "./ports.ts";
import type { World } from "../world/world.ts";
import { observeCluster } from "./watches.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { BAD_RELEASES } from "../world/versions.ts";
import { acceptsClient } from "../world/trust.ts";

/** The beginnings of the names of the controllers that do not run. A new controller runs by default. */
const LEFT_OUT = [
  // The world writes their resources itself.
  "link.",
  "machine.",
  "talos.",
  "cluster.ClusterBootstrapStatus",
  "cluster.LoadBalancerStatus",
  "kubernetes.Session",
  "kubernetes.Status",
  // They take no part in a rollout.
  "auth.",
  "backup.",
  "encryption.",
  "git",
  "notifications.",
  "provider.",
  "release.",
  "system.",
  "upgrade.Staged",
  "upgrade.MaintenanceTask",
  "cluster.ClusterImportStatus",
  "config.MachineInstallation",
  "config.MachineMaintenanceConfig",
  "kubernetes.Affiliate",
  "kubernetes.Cluster",
  "kubernetes.Cni",
  "kubernetes.ExposedServices",
  "kubernetes.Manifest",
  "kubernetes.Node",
  "kubernetes.Services",
  "kubernetes.WorkloadProxy",
  "risk.ClusterClockStatus",
  "risk.ClusterIndependence",
  "etcd.DatabaseStatus",
  "etcd.Defragmentation",
  // They only report, and would take a large part of a run's time.
  "cluster.ClusterDestroy",
  "cluster.MachineSetDestroy",
  "cluster.OngoingTasks",
  "cluster.ControlPlaneStatus",
  "config.MachineConfigDiffs",
  "incident.MachineProblems",
  "upgrade.KernelArgsStatus",
  "upgrade.MachineExtensions",
];

/** The one extension that the image factory offers. */
export const EXTENSION = "siderolabs/iscsi-tools";

const PLAIN_VOLUME = {
  state: "open",
  isEncrypted: false,
  filesystem: "xfs",
  keyTypes: [],
  failedSlots: [],
} as const;

const KUBE_PROXY = {
  apiVersion: "apps/v1",
  kind: "DaemonSet",
  metadata: { namespace: "kube-system", name: "kube-proxy" },
};

const UNTRUSTED = new CodedError("unauthenticated", "certificate signed by unknown authority");

/** Adapters of which only the used calls exist. */
export type SimulatedAdapters = {
  [Name in keyof Adapters]?: Adapters[Name] | Partial<Adapters[Name]>;
};

/** The adapters that call the machines and the Kubernetes API, beyond the ports. */
export function clusterAdapters(network: Network, ports: Ports): SimulatedAdapters {
  const { world } = network;
  const { read } = machineCalls(network);
  return {
    talos: {
      ...ports.talos,
      readVolumes: (target) =>
        read(target, () => new Map([["STATE", PLAIN_VOLUME], ["EPHEMERAL", PLAIN_VOLUME]])),
    },
    kubernetesCalls: {
      pullImage: (target, image) =>
        read(target, () => {
          if (world.registryError) throw new CodedError("unknown", world.registryError);
          if (image.endsWith(BAD_RELEASES.missing)) {
            throw new CodedError("notFound", "no such image");
          }
        }),
      readManifests: (target) => read(target, () => world.rendersManifests ? [KUBE_PROXY] : []),
    },
    // The objects in the cluster follow the manifests by themselves.
    manifests: { async *sync() {}, changedMs: () => 0 },
    watches: { look: (cluster) => observeCluster(world, cluster) },
  };
}

/** Whether a controller runs in the simulation by default. */
export function runsInSimulation(name: string): boolean {
  return !LEFT_OUT.some((start) => name.startsWith(start));
}

/** Every controller that takes part in a rollout, and those whose names begin with one of `extra`. */
export function listRolloutControllers(
  state: State & StateView,
  ports: Ports,
  api: Api,
  network: Network,
  extra: readonly string[] = [],
  extraAdapters: SimulatedAdapters = {},
): Controller[] {
  const { world } = network;
  const { read } = machineCalls(network);
  const simulated: SimulatedAdapters = {
    ...ports,
    ...clusterAdapters(network, ports),
    visit: (target) =>
      read(target, ({ config }) => {
        if (!acceptsClient(config?.talosTrust, target.credentials, world.nowMs)) throw UNTRUSTED;
        return { [Symbol.dispose]() {} } as Awaited<ReturnType<Adapters["visit"]>>;
      }),
    schematics: imageFactory(world),
    balancerAddresses: { address: "fdae::1", firstPort: 10_000, lastPort: 10_099 },
    changes: api.changePort,
    nodes: api.nodePort,
    requests: api.requestPort,
    shutDown: ports.talos.shutDown,
    teardown: createClusterTeardownPort(state),
    history: api.history,
    newUuid: () => String(world.chance.next()),
    lastLogLines: () => Promise.resolve([]),
    patchText: ({ spec }: Resource<typeof ConfigPatch>) => spec.data,
    redactLogLine: (_machine: string, line: string) => line,
    ...extraAdapters,
  };
  // A controller that calls a missing adapter stops with a TypeError, which fails the run.
  const adapters = new Proxy(simulated, {
    // The settle time is no adapter, and keeps its default.
    get: (known, name) =>
      name === "settleMs" ? undefined : Reflect.get(known, name) ?? { clock: world.serverClock },
  });
  return controllerCatalogue(adapters as Adapters).filter(({ name }) =>
    extra.some((start) => name.startsWith(start)) || runsInSimulation(name)
  );
}

function imageFactory({ schematics }: World): SchematicPort {
  return {
    names: () => Promise.resolve([EXTENSION]),
    read: (id) => Promise.resolve(schematics.get(id) ?? ""),
    upload(schematic) {
      const id = createHash("sha256").update(schematic).digest("hex");
      schematics.set(id, new TextDecoder().decode(schematic));
      return Promise.resolve(id);
    },
  };
}
