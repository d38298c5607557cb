// SPDX-License-Identifier: AGPL-3.0-or-later

/** Fetches a cluster's export from the server, and writes it to a private directory. @module */

import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { CodedError } from "../../../lib/base/errors.ts";
import { makePrivateDirectory } from "../../../lib/base/private_directory.ts";
import { readTextFile } from "../../../lib/base/text_file.ts";
import { writeYaml } from "../../../lib/lang/yaml/write.ts";
import {
  ClusterExportService,
  type ExportedCluster,
  type ExportedMachine,
} from "../../../proto/gen/batuta/export_pb.ts";
import type { Channel } from "../../../lib/rpc/channel.ts";
import type { Risk } from "../../../proto/gen/batuta/risk_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { isTunnelUrl } from "../../../talos/config/detach.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { bundleFromYaml } from "../../../talos/config/secrets/bundle.ts";
import {
  CLIENT_LIFETIME_MS,
  issueKubernetesAdminCertificate,
  issueTalosClientCertificate,
} from "../../../talos/config/secrets/certificates.ts";
import { writeKubeconfig } from "../../../talos/config/secrets/kubeconfig.ts";
import { writeTalosconfig } from "../../../talos/config/secrets/talosconfig.ts";
import { parseSimpleYaml } from "../../../talos/config/yaml_read.ts";
import { replacePrivateFile } from "../../replace_file.ts";
import { readEndpoint } from "../cluster/endpoint.ts";
import { type Exported, fileNamer, generationFiles, type Node } from "./generation.ts";

/** PEM texts for the Talos API, with the role `os:admin`. */
export interface AdminCredentials {
  readonly ca: string;
  readonly crt: string;
  readonly key: string;
}

const INDEX = "export.yaml";
const FOLDERS = ["machines", "patches", "schematics"];

/** Clocks of machines may run behind by this much. */
const LEEWAY_MS = 5 * 60_000;

/** Reads the export. Machines that have no configuration yet are left out. */
export async function fetchExport(
  channel: Channel,
  cluster: string,
  detach: boolean,
): Promise<Exported> {
  let shared: ExportedCluster | undefined;
  const machines: ExportedMachine[] = [];
  const client = createClient(ClusterExportService, channel);
  for await (const { part } of client.export({ cluster, detach })) {
    if (part.case === "cluster") shared = part.value;
    else if (part.case === "machine" && part.value.config !== "") machines.push(part.value);
  }
  const nameOf = fileNamer();
  const nodes = machines.map((machine): Node => ({
    ...machine,
    name: nameOf(machine.id, machine.hostname),
    machineType: configFacts(parseDocuments(machine.config)).machineType ?? "worker",
  }));
  const first = nodes.find(({ machineType }) => machineType === "controlplane");
  if (shared === undefined || first === undefined) {
    const message = `Cannot export cluster "${cluster}": no control plane has a configuration yet`;
    throw new CodedError("failedPrecondition", message);
  }
  const { clusterName = cluster, endpoint = "" } = configFacts(parseDocuments(first.config));
  return { ...shared, name: clusterName, endpoint, nodes };
}

/** Issues a client certificate for the Talos API from the exported CA. */
export async function adminCredentialsOf({ secrets }: Exported): Promise<AdminCredentials> {
  const { os } = bundleFromYaml(secrets).certs;
  const client = await issueTalosClientCertificate(os, {
    roles: ["os:admin"],
    nowMs: Date.now() - LEEWAY_MS,
    lifetimeMs: CLIENT_LIFETIME_MS,
  });
  return { ca: os.crt, ...client };
}

/** The summary of an earlier export in a directory. */
export function readIndex(
  directory: string,
): { cluster?: unknown; id?: unknown; detach?: unknown; machines?: unknown } {
  const path = join(directory, INDEX);
  return existsSync(path) ? Object(parseSimpleYaml(readTextFile(path))) : {};
}

/** The UUIDs of the machines of an earlier export. */
export function readExportedIds(directory: string): string[] {
  const { machines } = readIndex(directory);
  return Array.isArray(machines) ? machines.map((machine) => String(Object(machine).uuid)) : [];
}

/** Writes the summary. `detach` records that all nodes run without the server. */
export function writeIndex(
  directory: string,
  { endpoint, contract, kubernetesVersion, nodes, secrets }: Exported,
  { cluster, detach }: { readonly cluster: string; readonly detach: boolean },
): void {
  const { id } = bundleFromYaml(secrets).cluster;
  const machines = nodes.map(({ name, id, machineType, address }) => (
    { name, uuid: id, type: machineType, address }
  ));
  const index = { cluster, id, detach, endpoint, contract, kubernetesVersion, machines };
  replacePrivateFile(join(directory, INDEX), writeYaml(index));
}

/** Refuses a directory that has files other than an export of this cluster. */
export function checkDirectory(directory: string, cluster: string, id?: string): void {
  if (!existsSync(directory)) return;
  // A hidden file may be left by an interrupted write.
  const isEmpty = Deno.statSync(directory).isDirectory &&
    [...Deno.readDirSync(directory)].every(({ name }) => name.startsWith(`.${INDEX}.`));
  const earlier = readIndex(directory);
  if (isEmpty || earlier.cluster === cluster && (id === undefined || earlier.id === id)) return;
  throw new CodedError(
    "alreadyExists",
    `Cannot export to "${directory}": it is neither an empty directory nor an export of this cluster`,
  );
}

async function clientFiles(exported: Exported, { ca, ...client }: AdminCredentials) {
  const { name, endpoint, nodes, secrets } = exported;
  const { k8s } = bundleFromYaml(secrets).certs;
  const endpoints = nodes.filter(({ machineType }) => machineType === "controlplane")
    .map(({ address }) => address).filter((address) => address !== "");
  const admin = await issueKubernetesAdminCertificate(k8s, { nowMs: Date.now() });
  return {
    talosconfig: writeTalosconfig({
      context: name,
      contexts: new Map([[name, { endpoints, ca, client }]]),
    }),
    kubeconfig: writeKubeconfig({
      clusterName: name,
      // Only machines reach the server's load balancer.
      server: isTunnelUrl(endpoint) ? readEndpoint(endpoints[0] ?? "localhost") : endpoint,
      ca: k8s.crt,
      user: { kind: "certificate", client: admin },
    }),
  };
}

/** Writes all files with mode 0600, in place of an earlier export of the same cluster. */
export async function writeExport(
  directory: string,
  exported: Exported,
  { cluster, credentials, held = [] }: {
    readonly cluster: string;
    readonly credentials: AdminCredentials;
    /** The risks for which the server keeps a configuration from its machine. */
    readonly held?: readonly Pick<Risk, "machines" | "count">[];
  },
): Promise<void> {
  const { nodes, secrets } = exported;
  checkDirectory(directory, cluster, bundleFromYaml(secrets).cluster.id);
  const files = generationFiles(exported);
  for (const { id, name, config, schematic } of nodes) {
    // A risk lists only its first machines.
    const isHeld = held.some(({ machines, count }) =>
      count > machines.length || machines.includes(id)
    );
    files.set(`machines/${name}.yaml${isHeld ? ".held" : ""}`, config);
    if (schematic !== "") files.set(`schematics/${name}.yaml`, schematic);
  }
  const write = (path: string, text: string) => replacePrivateFile(join(directory, path), text);
  await makePrivateDirectory(directory);
  // The index comes first, so that an interrupted export can be repeated.
  writeIndex(directory, exported, { cluster, detach: false });
  write("secrets.yaml", secrets);
  for (const [path, text] of Object.entries(await clientFiles(exported, credentials))) {
    write(path, text);
  }
  for (const folder of FOLDERS) rmSync(join(directory, folder), { recursive: true, force: true });
  for (const [path, text] of files) write(path, text);
}
