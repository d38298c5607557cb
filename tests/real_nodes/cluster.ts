// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cluster of real nodes with applications under constant requests. @module */

import { strictEqual } from "node:assert/strict";
import { connectTo } from "../../cli/ctl/connect.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { type Hardware, hardwareOf } from "../../lab/hardware.ts";
import { findKubelets } from "../../lab/node/programs.ts";
import { type Clients, createClients, type KubernetesClients } from "../acceptance/clients.ts";
import { parseOptions } from "../acceptance/options.ts";
import { type Applications, startApplications } from "../support/applications/deployment.ts";
import { APPLICATION_NAMES, type ApplicationName } from "../support/applications/manifests.ts";
import { type LabServer, startLab } from "../support/lab_server.ts";
import { TEST_PROGRAM } from "../support/program.ts";
import { callIngress, type Databases, startDatabases } from "./outside.ts";

/** The only control plane. */
export const CONTROL_PLANE: Hardware = hardwareOf(DEFAULT_SEED, 1);

/** The workers. A smaller cluster has the first of them. */
export const WORKERS: readonly Hardware[] = [2, 3, 4].map((at) => hardwareOf(DEFAULT_SEED, at));

/** The limit of every wait. */
export const TIMEOUT_MINUTES = 20;

/** The Talos version of a new cluster, and the one to which it is upgraded. */
export const TALOS = { from: "1.12.11", to: "1.13.9" } as const;

/** The outside address that the site uses. */
export const SITE_PATCH = `{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: quay.io,
  endpoints: [{url: "http://mirror.example.org"}]}`;

const WORKER_LABELS = { pool: "edge" };

/** Gives the workers the label that the applications select. */
export const WORKER_PATCH: string = JSON.stringify({ machine: { nodeLabels: WORKER_LABELS } });

const DIRECTORY_LINE = "logs of the real nodes: ";

/** The applications on real nodes, with or without a server. */
export interface RealWorkloads extends KubernetesClients {
  readonly applications: Applications;
  readonly databases: Databases;
  /** The lab's folder, in which `ADDRESS/enter` runs a command on a node. */
  readonly directory: string;
}

/** The cluster "lab". */
export interface RealCluster extends Clients, RealWorkloads {
  readonly state: State;
  /** Waits until every machine has passed the health gate with its desired configuration. */
  untilReady(): Promise<unknown>;
}

/** How a cluster differs from the usual one. */
export interface RealClusterOptions {
  readonly talos?: string;
  readonly workers?: 1 | 3;
  readonly applications?: readonly ApplicationName[];
}

/** Starts a lab with the cluster, and waits until the applications are whole. */
export async function startRealCluster(
  cleanup: AsyncDisposableStack,
  { talos = TALOS.from, workers = 3, applications: names = APPLICATION_NAMES }: RealClusterOptions =
    {},
): Promise<RealCluster> {
  const lab = cleanup.use(
    await startLab(["--real-nodes", "--no-cluster", "--talos", talos, `--machines=${1 + workers}`]),
  );
  await lab.waitFor("machines have joined", TIMEOUT_MINUTES * 60_000);
  const directory = (await lab.waitFor(DIRECTORY_LINE, 1_000)).replace(DIRECTORY_LINE, "");
  const clients = await connectClients(cleanup, lab);
  const { ctl, kubeconfig, eventually } = clients;
  const [kubernetes = ""] = (await findKubelets()).keys();
  const members = WORKERS.slice(0, workers);
  await ctl([
    ...["cluster", "create", "lab", "--talos", talos, "--kubernetes", kubernetes, "--yes"],
    ...[`--control-planes=${CONTROL_PLANE.uuid}`, `--workers=${members.map(({ uuid }) => uuid)}`],
    `--worker-patch=${WORKER_PATCH}`,
    ...["--no-wait", `--patch=${SITE_PATCH}`],
  ]);
  const untilReady = (): Promise<unknown> =>
    eventually("the cluster is ready", () => ctl(["cluster", "status", "lab", "--timeout", "3m"]));
  await untilReady().catch((cause) => Promise.reject(new Error(lab.log(), { cause })));
  await ctl([
    "kubeconfig",
    "lab",
    kubeconfig,
    "--service-account=test",
    "--groups=system:masters",
    "--ttl=24h",
  ]);
  const workloads = await startWorkloads(cleanup, clients, {
    directory,
    kubernetes,
    workers,
    names,
  });
  const channel = cleanup.adopt(await connectTo(lab.endpoint), (opened) => opened.close());
  return { ...clients, ...workloads, state: createRemoteState(channel), untilReady };
}

/** Starts the databases, the applications and their users, and waits until the applications are whole. */
export async function startWorkloads(
  cleanup: AsyncDisposableStack,
  clients: KubernetesClients,
  { directory, kubernetes, workers, names }: {
    readonly directory: string;
    readonly kubernetes: string;
    readonly workers: number;
    readonly names: readonly ApplicationName[];
  },
): Promise<RealWorkloads> {
  const databases = await startDatabases(cleanup, directory);
  const environment = {
    kubernetes,
    usesControlPlanes: workers < 2,
    pinnedNodes: await untilWorkersAcceptPods(clients),
    nodeSelector: WORKER_LABELS,
    databases: databases.addresses,
    volumePath: `${directory}/volume`,
  };
  const applications = cleanup.use(await startApplications(clients, environment, names));
  if (names.includes("ingress")) {
    callIngress(
      cleanup,
      directory,
      WORKERS.slice(0, workers).map(({ address }) => address),
      applications.requests,
    );
  }
  return { ...clients, applications, databases, directory };
}

async function connectClients(cleanup: AsyncDisposableStack, lab: LabServer): Promise<Clients> {
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const options = parseOptions([
    ...[
      "--endpoint",
      lab.endpoint,
      `--timeout=${TIMEOUT_MINUTES}m`,
      "--machines",
      CONTROL_PLANE.uuid,
    ],
    ...TEST_PROGRAM === undefined ? [] : ["--batuta", TEST_PROGRAM],
  ]);
  return createClients(options, folder, new AbortController().signal);
}

/** Returns the names of their Nodes. */
async function untilWorkersAcceptPods(
  { kubectl, eventually }: KubernetesClients,
): Promise<string[]> {
  const read = (field: string): Promise<string> =>
    kubectl([
      "get",
      "nodes",
      "-l=!node-role.kubernetes.io/control-plane",
      `-o=jsonpath={.items[*].${field}}`,
    ]);
  await eventually(
    "the workers accept pods",
    async () => strictEqual(await read("spec.taints"), ""),
  );
  return (await read("metadata.name")).split(" ");
}
