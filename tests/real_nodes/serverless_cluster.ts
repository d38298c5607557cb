// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cluster of real nodes that no server manages. `batuta` runs in the nodes' network. @module */

import { ok } from "node:assert/strict";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { DEFAULT_PACE } from "../../lab/machine_core.ts";
import { startSite } from "../../lab/node/site.ts";
import { startChild } from "../../lib/base/child.ts";
import { configFacts, parseDocuments } from "../../talos/config/documents.ts";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import { issueKubernetesAdminCertificate } from "../../talos/config/secrets/certificates.ts";
import { writeKubeconfig } from "../../talos/config/secrets/kubeconfig.ts";
import { createClients, type KubernetesClients } from "../acceptance/clients.ts";
import { parseOptions } from "../acceptance/options.ts";
import { type ApplySite, startApplySite } from "../apply/fixture.ts";
import { APPLICATION_NAMES } from "../support/applications/manifests.ts";
import { freeTcpPort } from "../support/ports.ts";
import { BATUTA } from "../support/program.ts";
import {
  CONTROL_PLANE,
  type RealWorkloads,
  SITE_PATCH,
  startWorkloads,
  TALOS,
  TIMEOUT_MINUTES,
  WORKER_PATCH,
  WORKERS,
} from "./cluster.ts";

/** The cluster, with its rendered files and its applications. */
export interface ServerlessCluster extends RealWorkloads {
  readonly site: ApplySite;
  /** The first version of Kubernetes. */
  readonly kubernetes: string;
}

/** Starts one control plane and three workers, and waits until the applications are whole. */
export async function startServerlessCluster(
  cleanup: AsyncDisposableStack,
): Promise<ServerlessCluster> {
  const [network, programs] = [await startSite(cleanup), findKubernetesPrograms()];
  ok(programs);
  const { directory, pid, versions: [kubernetes = ""] } = network;
  const data = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const site = cleanup.use(
    await startApplySite({
      workers: WORKERS.length,
      talosVersion: `v${TALOS.from}`,
      kubernetesVersion: kubernetes,
      pace: DEFAULT_PACE,
      patches: [SITE_PATCH],
      configure: ({ machineType }, text) =>
        machineType === "worker" ? applyPatches(text, [WORKER_PATCH]) : text,
      kubernetes: { programs, directory: data, site: network },
    }, ["nsenter", "--target", pid, "--net", ...BATUTA]),
  );
  const clients = await connectKubectl(cleanup, site);
  const options = { directory, kubernetes, workers: WORKERS.length, names: APPLICATION_NAMES };
  return { ...await startWorkloads(cleanup, clients, options), site, kubernetes };
}

/** Relays a port on loopback to the socket through which the nodes reach the API server. */
async function connectKubectl(
  cleanup: AsyncDisposableStack,
  { root, machines, kubernetes }: ApplySite,
): Promise<KubernetesClients> {
  const port = freeTcpPort();
  const listener = `TCP-LISTEN:${port},bind=127.0.0.1,fork,reuseaddr`;
  const socket = `UNIX:${kubernetes.real?.nodes?.sockets}-api`;
  cleanup.defer(startChild("socat", [listener, socket], {}).close);
  const server = `https://127.0.0.1:${port}`;
  const { kubectl, kubeconfig, eventually } = createClients(
    parseOptions([
      ...["--endpoint", server, "--machines", CONTROL_PLANE.uuid],
      `--timeout=${TIMEOUT_MINUTES}m`,
    ]),
    root,
    new AbortController().signal,
  );
  const { crt = "", key = "" } =
    configFacts(parseDocuments(machines[0]?.config ?? "")).kubernetesCa ?? {};
  const client = await issueKubernetesAdminCertificate({ crt, key }, { nowMs: Date.now() });
  const user = { kind: "certificate", client } as const;
  await Deno.writeTextFile(
    kubeconfig,
    writeKubeconfig({ clusterName: "lab", server, ca: crt, user }),
  );
  return { kubectl, kubeconfig, eventually };
}
