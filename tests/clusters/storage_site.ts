// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A cluster with a real Kubernetes control plane and two storage replicas in two worker sets.
 *
 * The replicas are pods that the real scheduler and eviction API move. A loop stands in for their
 * operator: it counts the replicas that are down or rebuilding, and reports that in a CephCluster.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { asTrees, readPod, type Tree } from "../../adapters/kubernetes/objects.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import type { KubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET, LABEL_WORKER_ROLE } from "../../resources/labels.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { endChild } from "../support/child_process.ts";
import { CLUSTER, createCluster, DEADLINE_MS, isReady } from "../support/emulated_cluster.ts";
import { createResource, listResources, within } from "../support/server_process.ts";
import { type Site, startSite } from "../support/site.ts";
import { PACE } from "../support/talos_site.ts";

/** The running site. */
export interface StorageSite extends Site {
  readonly sets: ReadonlyMap<string, readonly EmulatedMachine[]>;
  readonly workers: readonly EmulatedMachine[];
  /** Calls the Kubernetes API; a body is applied. */
  kube(path: string, body?: Tree, method?: string): Promise<Tree>;
  until(what: string, holds: () => boolean | Promise<boolean>): Promise<void>;
  /** The sets whose replica is down now, and the most that have been down at once. */
  readonly replicas: { down: readonly string[]; worst: readonly string[] };
}

/** How long a replica rebuilds after its pod runs again, in ms. */
const REBUILD_MS = 3_000;
const CEPH = "/apis/ceph.rook.io/v1/namespaces/default/cephclusters/ceph";

const CRD = {
  apiVersion: "apiextensions.k8s.io/v1",
  kind: "CustomResourceDefinition",
  spec: {
    group: "ceph.rook.io",
    scope: "Namespaced",
    names: { plural: "cephclusters", kind: "CephCluster" },
    versions: [{
      name: "v1",
      served: true,
      storage: true,
      schema: { openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true } },
    }],
  },
};

/** A Deployment of one pod that runs on one of these machines. */
export function deploymentOn(
  app: string,
  machines: readonly EmulatedMachine[],
  pod: Tree = {},
): Tree {
  const nodeSelectorTerms = machines.map((machine) => ({
    matchFields: [{ key: "metadata.name", operator: "In", values: [machine.view().hostname] }],
  }));
  const affinity = {
    nodeAffinity: { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } },
  };
  const containers = [{ name: "main", image: "registry.example.org/stand-in" }];
  const template = { metadata: { labels: { app } }, spec: { affinity, containers, ...pod } };
  return {
    apiVersion: "apps/v1",
    kind: "Deployment",
    spec: { selector: { matchLabels: { app } }, template },
  };
}

/** Starts the site, and waits until all replicas are up. */
export async function startStorageSite(
  cleanup: AsyncDisposableStack,
  programs: KubernetesPrograms,
): Promise<StorageSite> {
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const site = await startSite(cleanup, 1, {
    versions: { "1.12.11": ["1.34.1"], "1.13.9": ["1.34.1"] },
    world: createWorld(Date.now, { programs, directory }),
    machine: { pace: PACE },
  });
  const { state } = site;
  const startWorker = () => {
    const { disks, ...hardware } = hardwareOf(crypto.randomUUID(), 1);
    const data = { name: "vdb", sizeBytes: 2e12, transport: "virtio" };
    return site.startMachine({ hardware: { ...hardware, disks: [...disks, data] } });
  };
  const sets = new Map([["a", [startWorker()]], ["b", [startWorker()]]]);
  const workers = [...sets.values()].flat();
  const until: StorageSite["until"] = (what, holds) =>
    within(DEADLINE_MS, what, holds).catch(async (cause) => {
      const waits = (await listResources(state, ControllerWait)).filter(({ spec }) =>
        spec.state !== "declined"
      );
      throw new Error(
        [what, ...waits.map(({ metadata, spec }) => `${metadata.id}: ${spec.reason}`)].join("\n"),
        { cause },
      );
    });

  await createCluster(state, site.machines.map(({ uuid }) => uuid));
  const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_WORKER_ROLE]: "" };
  for (const [name, machines] of sets) {
    const set = `${CLUSTER}-${name}`;
    await createResource(state, MachineSet, set, {}, labels);
    for (const { uuid } of machines) {
      await createResource(state, MachineSetNode, uuid, {}, {
        ...labels,
        [LABEL_MACHINE_SET]: set,
      });
    }
  }
  await until(
    "the cluster is ready",
    async () =>
      workers.every((each) => each.view().isReady && each.config !== undefined) &&
      await isReady(state),
  );

  const kube = await startProxy(cleanup, directory);
  await kube(
    "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/cephclusters.ceph.rook.io",
    CRD,
  );
  for (const [name, machines] of sets) {
    const replica = deploymentOn(`osd-${name}`, machines, {
      priorityClassName: "system-node-critical",
    });
    await kube(`/apis/apps/v1/namespaces/default/deployments/osd-${name}`, replica);
  }
  const storage = {
    ...site,
    sets,
    workers,
    kube,
    until,
    replicas: { down: [...sets.keys()], worst: [] },
  };
  const stop = new AbortController();
  const operator = runOperator(storage, stop.signal);
  cleanup.defer(() => (stop.abort(), operator));
  await until("the replicas are up", () => storage.replicas.down.length === 0);
  storage.replicas.worst = [];
  return storage;
}

async function startProxy(
  cleanup: AsyncDisposableStack,
  directory: string,
): Promise<StorageSite["kube"]> {
  const [cluster] = Deno.readDirSync(directory);
  const args = [`--kubeconfig=${directory}/${cluster?.name}/kubeconfig`, "proxy", "--port=0"];
  const child = new Deno.Command("kubectl", { args, stdout: "piped" }).spawn();
  cleanup.defer(async () => void await endChild(child));
  let output = "";
  for await (const text of child.stdout.pipeThrough(new TextDecoderStream())) {
    if ((output += text).includes("\n")) break;
  }
  const [address] = /127\.0\.0\.1:\d+/.exec(output) ?? [];
  ok(address, output);
  return async (path, body, method = body ? "PATCH" : "GET") => {
    const response = await fetch(`http://${address}${path}${body ? "?fieldManager=test" : ""}`, {
      method,
      ...body &&
        {
          body: JSON.stringify({ ...body, metadata: { name: path.split("/").at(-1) } }),
          headers: { "content-type": "application/apply-patch+yaml" },
        },
    });
    const reply = await response.json();
    ok(response.ok, `${method} ${path}: ${reply.message}`);
    return reply;
  };
}

async function runOperator(site: StorageSite, signal: AbortSignal): Promise<void> {
  const { sets, kube, replicas } = site;
  const lastDownMs = new Map([...sets.keys()].map((name) => [name, Date.now()]));
  const boots = new Map<string, string | undefined>();
  let reported = "";
  while (!signal.aborted) {
    const pods = asTrees((await kube("/api/v1/namespaces/default/pods")).items).map(readPod);
    for (const [name, machines] of sets) {
      const host = machines.find((machine) =>
        machine.view().isReady && machine.view().stage === "running" &&
        pods.some(({ labels, node, phase, isTerminating }) =>
          labels.app === `osd-${name}` && node === machine.view().hostname && phase === "Running" &&
          !isTerminating
        )
      );
      // A reboot between two looks counts too.
      if (host === undefined || host.bootId !== boots.get(name)) lastDownMs.set(name, Date.now());
      boots.set(name, host?.bootId);
    }
    replicas.down = [...lastDownMs].filter(([, ms]) => Date.now() - ms < REBUILD_MS).map(([name]) =>
      name
    );
    if (replicas.down.length > replicas.worst.length) replicas.worst = replicas.down;
    const health = replicas.down.length === 0 ? "HEALTH_OK" : "HEALTH_WARN";
    const details = health === "HEALTH_OK" ? {} : { PG_DEGRADED: { severity: health } };
    const lastChecked = new Date().toISOString().replace(/\.\d+/, "");
    if (health + lastChecked !== reported) {
      const object = {
        apiVersion: "ceph.rook.io/v1",
        kind: "CephCluster",
        status: { ceph: { health, details, lastChecked } },
      };
      // The CRD may not be served yet.
      reported = await kube(CEPH, object).then(() => health + lastChecked, () => reported);
    }
    await systemClock.sleep(200, signal);
  }
}
