// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reaches the nodes of an exported cluster without the server, and detaches them. @module */

import { isIP } from "node:net";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../../lib/rpc/stream/tls.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { encryptedVolumes, isServerKey } from "../../../talos/config/encryption.ts";
import { hostOf } from "../../../talos/config/generate/input.ts";
import { bundleFromYaml } from "../../../talos/config/secrets/bundle.ts";
import { readNodeConfig } from "../../../talos/node_facts.ts";
import { readVolumes } from "../../../talos/volumes.ts";
import { mapNodes } from "../map_nodes.ts";
import {
  applyWithoutReboot,
  findNodes,
  hasUnfinishedChange,
  type ReadNode,
  reconfigure,
} from "../adoption/nodes.ts";
import { type AdoptingServer, waitUntil } from "../adoption/server.ts";
import type { AdminCredentials } from "./files.ts";
import type { Exported, Node } from "./generation.ts";

/** An exported machine, and the connection to it. */
export interface ReachedNode {
  readonly wanted: Node;
  readonly running: ReadNode;
}

const DIAL_TIMEOUT_MS = 10_000;
const ENDPOINT_TIMEOUT_MS = 30_000;

/** Checks that the endpoint answers with a certificate of the cluster, and allows for a restart. */
export async function checkEndpoint(
  server: AdoptingServer,
  { endpoint, secrets }: Exported,
): Promise<void> {
  const [hostname, port] = [hostOf(endpoint), Number(new URL(endpoint).port || 443)];
  const name = isIP(hostname) === 0 ? { serverName: hostname } : { verifyAddress: hostname };
  const { k8s } = bundleFromYaml(secrets).certs;
  const untilMs = Math.min(server.untilMs, Date.now() + ENDPOINT_TIMEOUT_MS);
  await waitUntil({ ...server, untilMs }, async () => {
    const signal = AbortSignal.timeout(DIAL_TIMEOUT_MS);
    try {
      const stream = await dialTcp({ hostname, port, signal });
      using _ = { [Symbol.dispose]: () => stream.close() };
      signal.addEventListener("abort", () => stream.close());
      (await wrapTlsClient(stream, { ca: k8s.crt, alpn: ["h2", "http/1.1"], ...name })).close();
    } catch (error) {
      return `the endpoint ${endpoint} does not lead to the cluster (${
        formatError(error)
      }); fix it, or pass --skip-endpoint-check if only the nodes reach it`;
    }
  });
}

/**
 * A second key in the configuration is no proof: Talos stores it when it next unlocks the volume, and
 * for STATE only at the second boot.
 */
async function checkDiskKeys({ name, config }: Node, { session }: ReadNode): Promise<void> {
  const sealed = [...encryptedVolumes(parseDocuments(config))]
    .filter(([, keys]) => keys.some(isServerKey) && keys.some(({ type }) => type !== "kms"));
  if (sealed.length === 0) return;
  const reported = await readVolumes(session.state, { timeoutMs: 30_000 });
  // The KMS slot fails whenever the second key opens the volume before the tunnel is up.
  const missing = sealed.filter(([volume, keys]) => {
    const { keyTypes = [], failedSlots = [] } = reported.get(volume) ?? {};
    return !keys.some(({ slot, type }) =>
      type !== "kms" && keyTypes.includes(type) && !failedSlots.includes(slot)
    );
  }).map(([volume]) => volume);
  if (missing.length === 0) return;
  throw new CodedError(
    "failedPrecondition",
    `${name} has not stored its second key for ${
      missing.join(" and ")
    } yet, so it still needs the ` +
      "server's KMS to boot; reboot it, and for STATE reboot it twice (a tpm key also needs a Secure Boot image)",
  );
}

/**
 * Connects to every node with the exported credentials, and checks that it accepts its new
 * configuration without a reboot. Nodes are identified by their UUIDs.
 *
 * @param addresses Tried before the main addresses of the machines.
 */
export async function reachNodes(
  { nodes }: Exported,
  credentials: AdminCredentials,
  addresses: readonly string[],
  cleanup: DisposableStack,
): Promise<ReachedNode[]> {
  const found = new Map<string, ReadNode>();
  const failures: string[] = [];
  const read = async (candidates: readonly string[]): Promise<void> => {
    if (candidates.length === 0) return;
    // As with talosctl, a control plane forwards the calls to a worker that this host cannot reach.
    const endpoints = nodes.filter(({ machineType }) => machineType === "controlplane")
      .flatMap(({ id }) => found.get(id)?.address ?? []);
    const access = { credentials, endpoints, nodes: candidates, knownNodes: [] };
    const result = cleanup.use(await findNodes(access));
    for (const node of result.nodes) found.set(node.id, node);
    failures.push(...result.failures);
  };
  const missing = () => nodes.filter(({ id }) => !found.has(id));
  await read(addresses);
  for (const type of ["controlplane", "worker"]) {
    const group = missing().filter(({ machineType, address }) => machineType === type && address);
    await read(group.map(({ address }) => address));
  }
  if (missing().length > 0) {
    throw new CodedError(
      "unavailable",
      `Cannot reach ${
        missing().map(({ name }) => name).join(", ")
      } without the server; open port ` +
        `50000 to this host, or pass other addresses with --nodes${
          failures.map((line) => `\n  ${line}`).join("")
        }`,
    );
  }
  const reached = nodes.flatMap((wanted) => {
    const running = found.get(wanted.id);
    return running === undefined ? [] : [{ wanted, running }];
  });
  await mapNodes(reached, async ({ wanted, running }) => {
    if (hasUnfinishedChange(running)) {
      const message =
        `${wanted.name} has a staged configuration or is in try mode; finish that change`;
      throw new CodedError("failedPrecondition", message);
    }
    await checkDiskKeys(wanted, running);
    await applyWithoutReboot(running, wanted.config, { dryRun: true });
  });
  return reached;
}

/** Applies a node's configuration. The Talos API restarts when its certificate loses an address. */
async function detachNode(server: AdoptingServer, { wanted, running }: ReachedNode): Promise<void> {
  await reconfigure(running, wanted.config);
  const expected = encodeConfig(loadConfig(wanted.config));
  await waitUntil(server, async () => {
    try {
      const active = encodeConfig(loadConfig(await readNodeConfig(running.session)));
      if (active !== expected) return `${wanted.name} does not run its new configuration yet`;
    } catch (error) {
      if (codeOf(error) === undefined) throw error;
      return `${wanted.name} does not answer: ${formatError(error)}`;
    }
  });
  server.say(`${wanted.name}: detached`);
}

/** Applies the new configurations: one worker, the other workers, then one control plane at a time. */
export async function detachNodes(
  server: AdoptingServer,
  nodes: readonly ReachedNode[],
): Promise<void> {
  const { worker = [], controlplane = [] } = Object.groupBy(
    nodes,
    ({ wanted }) => wanted.machineType,
  );
  for (
    const group of [worker.slice(0, 1), worker.slice(1), ...controlplane.map((node) => [node])]
  ) {
    await mapNodes(group, (node) => detachNode(server, node));
  }
}
