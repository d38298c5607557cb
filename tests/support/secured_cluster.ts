// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server with accounts and TLS in this process, with a cluster of one emulated machine. @module */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { parse } from "yaml";
import type { Kubeconfig } from "../../cli/ctl/kubeconfig/file.ts";
import { listResources } from "../../lib/cosi/typed.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import type { KubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { startMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import type { KubeconfigRequestSchema } from "../../proto/gen/omni/management_pb.ts";
import { ConnectionParam } from "../../resources/link/join_config.ts";
import { CLUSTER, createCluster, DEADLINE_MS, isReady } from "./emulated_cluster.ts";
import { freeTcpPort, freeUdpPort } from "./ports.ts";
import { TALOS_VERSION, within } from "./server_process.ts";
import { type Connection, type Secured, startSecured } from "./secured_server.ts";

/** The server, with a temporary directory that is removed when the server is disposed. */
export interface SecuredSite extends Secured {
  readonly directory: string;
  /** The kernel arguments with which machines join this server. */
  readonly kernelArgs: string;
}

/** Starts a server that machines can join. */
export async function startSecuredSite(
  more: Record<string, unknown> = {},
  joinScheme: "grpc" | "https" = "grpc",
): Promise<SecuredSite> {
  await using cleanup = new AsyncDisposableStack();
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const { url } = cleanup.adopt(await startImageFactory(), (factory) => factory.close());
  const [provision, port] = [`127.0.0.1:${freeTcpPort()}`, freeUdpPort()];
  const server = cleanup.use(
    await startSecured({
      machineApiAdvertisedUrl: `${joinScheme}://${provision}`,
      kubernetesReleases: { discover: false },
      siderolink: { bindAddress: provision, allowLocalAdvertised: true },
      wireguard: { mode: "user", port, advertisedEndpoint: `127.0.0.1:${port}` },
      api: { bindAddress: "127.0.0.1:0", tls: { enabled: true } },
      auth: { enabled: true, breakGlass: true },
      state: { kind: "memory" },
      machineStore: { path: `${directory}/machines.sqlite` },
      imageFactory: { baseUrl: url, pxeBaseUrl: url },
      talosVersions: [{ version: TALOS_VERSION, kubernetes: ["1.34.1"] }],
      ...more,
    }),
  );
  const kernelArgs = listResources(server.state, ConnectionParam)[0]?.spec.args ?? "";
  const started = cleanup.move();
  return { ...server, directory, kernelArgs, [Symbol.asyncDispose]: () => started.disposeAsync() };
}

/** Creates {@linkcode CLUSTER} from one machine and waits until it is ready. */
export async function makeCluster({ state }: SecuredSite, machine: string): Promise<void> {
  await createCluster(state, [machine]);
  await within(2 * DEADLINE_MS, "the cluster is ready", () => isReady(state));
}

/** Starts a machine and creates the cluster from it. With `programs`, it runs a real Kubernetes. */
export async function startCluster(
  site: SecuredSite,
  programs?: KubernetesPrograms,
): Promise<AsyncDisposable> {
  await using cleanup = new AsyncDisposableStack();
  const world = createWorld(
    Date.now,
    programs && { programs, directory: `${site.directory}/kubernetes` },
  );
  const machine = startMachine({ kernelArgs: site.kernelArgs, bindAddress: "127.0.0.1", world });
  cleanup.defer(() => machine.close());
  await makeCluster(site, machine.uuid);
  return cleanup.move();
}

/** The kubeconfig with which the programs of a real control plane reach their API server. */
export function readDirectKubeconfig(directory: string) {
  const [cluster] = Deno.readDirSync(`${directory}/kubernetes`);
  return parse(Deno.readTextFileSync(`${directory}/kubernetes/${cluster?.name}/kubeconfig`));
}

/** The proxy's URL and a token, by default the caller's own. */
export async function getToken(
  { management }: Connection,
  request: MessageInitShape<typeof KubeconfigRequestSchema> = { grantType: "token" },
  context = CLUSTER,
): Promise<{ readonly url: string; readonly token: string }> {
  const { kubeconfig } = await management.kubeconfig(request, { metadata: { context } });
  const { clusters, users }: Kubeconfig = parse(new TextDecoder().decode(kubeconfig));
  return { url: clusters[0].cluster.server, token: users[0].user.token ?? "" };
}
