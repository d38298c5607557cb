// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs real etcd, kube-apiserver, kube-controller-manager and kube-scheduler processes on loopback,
 * for emulated kubelets or real nodes.
 *
 * @module
 */

import { join } from "node:path";
import { startChild } from "../../../lib/base/child.ts";
import { reservePort } from "../../../lib/base/port.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { startEtcd } from "../../../lib/cosi/store/etcd/child.ts";
import { issueKubernetesAdminCertificate } from "../../../talos/config/secrets/certificates.ts";
import { writeKubeconfig } from "../../../talos/config/secrets/kubeconfig.ts";
import type { CertificateAndKey } from "../../../talos/config/secrets/pki.ts";
import { flagsForNodes, startRelays } from "../../node/control_plane.ts";
import type { NodeTable } from "../node_table.ts";
import { type AdminClient, openAdminClient } from "./admin_client.ts";
import type { Containers } from "./container.ts";
import type { PodNetwork } from "../pod_network.ts";
import { serveKubeletApi } from "./kubelet_api.ts";
import { runKubelets } from "./kubelets.ts";
import { registerMetrics } from "./metrics.ts";
import type { KubernetesPrograms, RealKubernetes } from "./programs.ts";

/** The settings of the first control plane that starts. */
export interface ControlPlaneMachine {
  /** Its UUID. */
  readonly id: string;
  readonly network?: PodNetwork;
  readonly authority: CertificateAndKey;
  /** The CAs that are trusted for client certificates, PEM. */
  readonly trusted: string;
  /** The API server's serving certificate. */
  readonly certificate: CertificateAndKey;
  /** Signs service account tokens, PEM. They stay valid when the processes restart. */
  readonly serviceAccountKey?: string | undefined;
  readonly log: Logger;
  /** Aborts when the machine loses power. */
  readonly signal: AbortSignal;
}

/** The running processes. */
export interface ControlPlane {
  /** The API server's port on 127.0.0.1. */
  readonly port: number;
  readonly etcdEndpoint: string;
  readonly client: AdminClient;
  close(): Promise<void>;
}

/** An etcd member that runs already, for a cluster in which each control plane has its own. */
export interface OwnMember {
  readonly endpoint: string;
  /** Another control plane runs the controller manager, the scheduler and the kubelets. */
  readonly isApiOnly: boolean;
}

const POLL_MS = 200;

/** Starts everything and waits until the API is ready; nothing is left running when that fails. */
export async function startControlPlane(
  { programs, directory }: RealKubernetes,
  machine: ControlPlaneMachine,
  nodes: NodeTable,
  realNodeSockets?: string,
  member?: OwnMember,
): Promise<ControlPlane> {
  const { authority, certificate, network, log, signal } = machine;
  await using cleanup = new AsyncDisposableStack();
  const stop = new AbortController();
  await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
  const etcd = member ?? await startEtcd({
    binary: programs.etcd,
    dataDirectory: join(directory, "etcd"),
    signal,
  });
  if ("close" in etcd) cleanup.defer(() => etcd.close());
  const containers: Containers = new Map();
  const kubelet = realNodeSockets || member?.isApiOnly
    ? undefined
    : cleanup.use(serveKubeletApi({ authority, certificate, containers, nodes }));
  const port = await reservePort();
  const admin = await writeCredentials(directory, machine, port);
  const flags: Partial<Record<string, string[]>> = realNodeSockets
    ? await flagsForNodes(directory, realNodeSockets)
    // The IP addresses of emulated kubelets are made up; their DNS name is "localhost".
    : { "kube-apiserver": ["--kubelet-preferred-address-types=InternalDNS"] };
  const relays = realNodeSockets ? startRelays(directory, realNodeSockets, port) : [];
  for (const { close } of relays) cleanup.defer(close);
  let failure: CodedError | undefined;
  const run = (name: keyof KubernetesPrograms, args: readonly string[]): void => {
    const child = startChild(programs[name], [...args, ...flags[name] ?? []], { endsBy: "KILL" });
    cleanup.defer(child.close);
    void child.ended.then((output) => {
      if (stop.signal.aborted || signal.aborted) return;
      failure = new CodedError("unavailable", `${name} ended with: ${output}`);
      log.error("program of kubernetes ended", { error: failure });
    });
  };
  run("kube-apiserver", apiServerArguments(directory, etcd.endpoint, port));
  const client = cleanup.use(openAdminClient(port, authority, admin));
  while (!await client.isReady()) {
    if (failure !== undefined) throw failure;
    await systemClock.sleep(POLL_MS, signal);
    signal.throwIfAborted();
  }
  if (kubelet) await registerMetrics(client, kubelet.port);
  const alone = [`--kubeconfig=${directory}/kubeconfig`, "--leader-elect=false", "--secure-port=0"];
  if (!member?.isApiOnly) run("kube-scheduler", alone);
  if (!member?.isApiOnly) {
    run("kube-controller-manager", [
      ...alone,
      `--root-ca-file=${directory}/issuer.crt`,
      `--service-account-private-key-file=${directory}/accounts.key`,
      // By default, the controller manager would create this directory under /usr.
      `--flex-volume-plugin-dir=${directory}/volumes`,
    ]);
  }
  const kubelets = kubelet &&
    runKubelets({ client, nodes, containers, network, port: kubelet.port, log }, stop.signal);
  const started = cleanup.move();
  return {
    port,
    client,
    etcdEndpoint: etcd.endpoint,
    close: async () => {
      stop.abort();
      await kubelets;
      await started.disposeAsync();
    },
  };
}

/** Writes the files that the programs read, and returns their client certificate. */
async function writeCredentials(
  directory: string,
  { authority, trusted, certificate, serviceAccountKey }: ControlPlaneMachine,
  port: number,
): Promise<CertificateAndKey> {
  const client = await issueKubernetesAdminCertificate(authority, {
    commonName: "lab",
    nowMs: Date.now(),
  });
  const files = {
    "ca.crt": trusted,
    "issuer.crt": authority.crt,
    "issuer.key": authority.key,
    "accounts.key": serviceAccountKey ?? certificate.key,
    "server.crt": certificate.crt,
    "server.key": certificate.key,
    "client.crt": client.crt,
    "client.key": client.key,
    kubeconfig: writeKubeconfig({
      clusterName: "lab",
      server: `https://127.0.0.1:${port}`,
      ca: authority.crt,
      user: { kind: "certificate", client },
    }),
  };
  for (const [name, text] of Object.entries(files)) {
    await Deno.writeTextFile(join(directory, name), text, { mode: 0o600 });
  }
  return client;
}

function apiServerArguments(directory: string, etcd: string, port: number): string[] {
  return [
    `--etcd-servers=${etcd}`,
    `--secure-port=${port}`,
    "--bind-address=127.0.0.1",
    // Endpoints cannot contain a loopback address.
    "--advertise-address=127.0.0.1",
    "--endpoint-reconciler-type=none",
    "--service-cluster-ip-range=10.96.0.0/12",
    `--cert-dir=${directory}`,
    `--client-ca-file=${directory}/ca.crt`,
    `--tls-cert-file=${directory}/server.crt`,
    `--tls-private-key-file=${directory}/server.key`,
    `--service-account-key-file=${directory}/accounts.key`,
    `--service-account-signing-key-file=${directory}/accounts.key`,
    "--service-account-issuer=https://kubernetes.default",
    `--kubelet-client-certificate=${directory}/client.crt`,
    `--kubelet-client-key=${directory}/client.key`,
    `--proxy-client-cert-file=${directory}/client.crt`,
    `--proxy-client-key-file=${directory}/client.key`,
    // As on Talos.
    "--authorization-mode=Node,RBAC",
    "--anonymous-auth=false",
    "--allow-privileged=true",
  ];
}
