// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cluster of real nodes with an application under constant requests. @module */

import { strictEqual } from "node:assert/strict";
import { connectTo } from "../../cli/ctl/connect.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { type Application, startApplication } from "../acceptance/application.ts";
import { type Clients, createClients } from "../acceptance/clients.ts";
import { parseOptions } from "../acceptance/options.ts";
import { findKubelets } from "../../lab/node/programs.ts";
import { startLab } from "../support/lab_server.ts";
import { TEST_PROGRAM } from "../support/program.ts";
import { withoutRiskCheck } from "./without_risks.ts";

/** The control plane, and the two workers. */
export const MACHINES: readonly string[] = [1, 2, 3].map((at) => hardwareOf(DEFAULT_SEED, at).uuid);

/** The limit of every wait. */
export const TIMEOUT_MINUTES = 8;

/** The outside address that the site uses. */
const SITE_PATCH = `{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: quay.io,
  endpoints: [{url: "http://mirror.example.org"}]}`;

/** The cluster "lab". */
export interface RealCluster extends Clients {
  readonly state: State;
  readonly application: Application;
  /** Waits until every machine has passed the health gate with its desired configuration. */
  untilReady(): Promise<unknown>;
}

/** How a cluster differs from the usual one. */
export interface RealClusterOptions {
  readonly talos?: string;
  readonly workers?: 1 | 2;
  /** Switches the risk check of configurations off. */
  readonly ignoresRisks?: boolean;
}

/** Starts a lab with the cluster, and waits until the application is whole. */
export async function startRealCluster(
  cleanup: AsyncDisposableStack,
  { talos = "1.12.11", workers = 2, ignoresRisks }: RealClusterOptions = {},
): Promise<RealCluster> {
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const machines = MACHINES.slice(0, 1 + workers);
  const lab = cleanup.use(
    await startLab(
      ["--real-nodes", "--no-cluster", "--talos", talos, `--machines=${machines.length}`],
      ignoresRisks ? await withoutRiskCheck(folder) : undefined,
    ),
  );
  await lab.waitFor("machines have joined", TIMEOUT_MINUTES * 60_000);
  const options = parseOptions([
    ...["--endpoint", lab.endpoint, `--timeout=${TIMEOUT_MINUTES}m`, "--machines", ...machines],
    ...TEST_PROGRAM === undefined ? [] : ["--batuta", TEST_PROGRAM],
  ]);
  const clients = createClients(options, folder, new AbortController().signal);
  const { ctl, kubectl, kubeconfig, eventually } = clients;
  const [kubernetes = ""] = (await findKubelets()).keys();
  await ctl([
    ...["cluster", "create", "lab", "--talos", talos, "--kubernetes", kubernetes, "--yes"],
    ...[`--control-planes=${machines[0]}`, `--workers=${machines.slice(1)}`, "--no-wait"],
    `--patch=${SITE_PATCH}`,
  ]);
  const untilReady = (): Promise<unknown> =>
    eventually("the cluster is ready", () => ctl(["cluster", "status", "lab", "--wait", "3m"]));
  await untilReady().catch((cause) => Promise.reject(new Error(lab.log(), { cause })));
  await ctl(["kubeconfig", "lab", kubeconfig, "--service-account=test", "--ttl=24h"]);
  await eventually("the workers accept pods", async () => {
    const taints = await kubectl(["get", "nodes", "-o=jsonpath={.items[*].spec.taints[*].key}"]);
    strictEqual(taints, "node-role.kubernetes.io/control-plane");
  });
  const application = cleanup.use(
    await startApplication(clients, { kubernetes, nodes: machines.length }),
  );
  const channel = cleanup.adopt(await connectTo(lab.endpoint), (opened) => opened.close());
  return { ...clients, state: createRemoteState(channel), application, untilReady };
}
