// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds and reads the nodes of a cluster that the server does not manage yet. @module */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { retry } from "../../../lib/base/retry.ts";
import { compareNames, oneLine } from "../../../lib/base/words.ts";
import { ApplyConfigurationRequest_Mode as Mode } from "../../../proto/gen/talos/machine_pb.ts";
import type { RunningMachine } from "../../../talos/config/adoption/plan.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { openNode } from "../../../talos/direct.ts";
import { sendDryRun } from "../../../talos/dry_run.ts";
import { type NodeFacts, readEtcdHostnames, readNodeFacts } from "../../../talos/node_facts.ts";
import type { TalosSession } from "../../../talos/session.ts";
import { mapNodes } from "../map_nodes.ts";
import type { ClusterAccess } from "./access.ts";
import { listKubernetesNodes } from "./kubernetes_nodes.ts";
import type { MachineType } from "../../../talos/config/generate/input.ts";

/** A node that answered. */
export interface ReadNode extends RunningMachine, NodeFacts {
  readonly address: string;
  /** The endpoint that forwards its calls. */
  readonly via?: string | undefined;
  readonly session: TalosSession;
}

/** The nodes of a cluster. Disposing closes their connections. */
export interface FoundNodes extends Disposable {
  readonly nodes: readonly ReadNode[];
  /** One line for each node that did not answer. */
  readonly failures: readonly string[];
}

/** A node to read, at the first of its addresses that answers. */
interface Wanted {
  readonly addresses: readonly string[];
  readonly hostname?: string;
  readonly nodeId?: string;
}

/** Reads a node directly, or else through an endpoint. Returns the reason if that fails. */
async function readNode(
  { credentials, endpoints, reading }: ClusterAccess,
  { addresses, hostname, nodeId }: Wanted,
): Promise<ReadNode | string> {
  const reasons: string[] = [];
  for (const via of [undefined, ...endpoints]) {
    for (const address of addresses.filter((address) => address !== via)) {
      const session = openNode({ address, via, credentials });
      try {
        const facts = await readNodeFacts(session, reading);
        if ((nodeId ?? facts.nodeId) === facts.nodeId) {
          const id = facts.uuid.toLowerCase();
          const name = oneLine(facts.hostname) || address;
          return { ...facts, id, name, address, via, session };
        }
        reasons.push(`${address} is another node`);
      } catch (error) {
        if (codeOf(error) === undefined) throw error;
        reasons.push(formatError(error));
      }
      session.channel.close();
    }
  }
  return oneLine(`${hostname ?? addresses.join()}: ${reasons[0] ?? "it has no address"}`);
}

/** The nodes of the command line, else those that the cluster lists, else those of the talosconfig. */
async function listNodes(access: ClusterAccess): Promise<readonly Wanted[]> {
  const at = (address: string) => ({ addresses: [address] });
  if (access.nodes.length > 0) return access.nodes.map(at);
  const failures: string[] = [];
  let hasAnswered = false;
  for (const address of new Set([...access.endpoints, ...access.knownNodes])) {
    // Another endpoint's API server may work. The other nodes are asked only if no endpoint answers.
    if (hasAnswered && !access.endpoints.includes(address)) break;
    const first = await readNode({ ...access, endpoints: [] }, at(address));
    if (typeof first === "string") {
      failures.push(first);
      continue;
    }
    first.session.channel.close();
    const { members } = first;
    const registered = await listKubernetesNodes(first, access.kubeconfig);
    if (members.length > 1 || registered?.length) {
      const known = new Set(members.flatMap(({ addresses }) => addresses));
      const others = registered?.filter(({ addresses }) =>
        !addresses.some((each) => known.has(each))
      );
      // Clones hide each other in both lists, so the node that answered is always included.
      return [
        at(address),
        ...members,
        ...(others ?? []).map(({ name, addresses }) => ({ hostname: name, addresses })),
      ];
    }
    hasAnswered = true;
  }
  if (hasAnswered) {
    if (access.knownNodes.length > 0) return access.knownNodes.map(at);
    throw new CodedError(
      "failedPrecondition",
      "Cannot find the nodes: neither cluster discovery nor Kubernetes lists them; pass all nodes with --nodes",
    );
  }
  if (failures.length > 0) throw unreachable(failures);
  throw new CodedError(
    "invalidArgument",
    "Cannot find the nodes: the talosconfig has no endpoints; pass all nodes with --nodes",
  );
}

function listed(lines: readonly string[]): string {
  return lines.map((line) => `\n  ${line}`).join("");
}

/** The error for nodes that did not answer. */
export function unreachable(failures: readonly string[]): CodedError {
  return new CodedError(
    "unavailable",
    "Cannot read all nodes; check that they run, that port 50000 is reachable, and that the " +
      `credentials belong to this cluster:${listed(failures)}`,
  );
}

/** Reads all nodes. Of several addresses of one node, the last is used. `tried` has all names and addresses. */
export async function findNodes(
  access: ClusterAccess,
): Promise<FoundNodes & { readonly tried: readonly string[] }> {
  const all = await listNodes(access);
  const results = await mapNodes(all, (wanted) => readNode(access, wanted));
  const read = results.filter((result) => typeof result !== "string");
  const distinct = new Map(
    read.map((node) => [`${node.id} ${node.instance} ${node.config}`, node]),
  );
  return {
    nodes: [...distinct.values()].sort((a, b) => compareNames(a.name, b.name)),
    failures: results.filter((result) => typeof result === "string"),
    tried: all.flatMap(({ hostname = [], addresses }) => [hostname, addresses].flat()),
    [Symbol.dispose]: () => read.forEach(({ session }) => session.channel.close()),
  };
}

/** Whether the next boot would use another configuration. Every apply call would discard one. */
export function hasUnfinishedChange(
  { config, storedConfig }: Pick<NodeFacts, "config" | "storedConfig">,
): boolean {
  return config !== storedConfig &&
    encodeConfig(loadConfig(config)) !== encodeConfig(loadConfig(storedConfig));
}

/** The role in a node's configuration. */
export function roleOf({ config }: Pick<NodeFacts, "config">): MachineType {
  return configFacts(parseDocuments(config)).machineType === "worker" ? "worker" : "controlplane";
}

/** Why a node cannot be adopted. */
export function problemOf(node: ReadNode): string | undefined {
  if (parseMachineId(node.uuid) === undefined || /^[0-]+$/.test(node.uuid)) {
    return 'has no UUID; set one with "talosctl meta write 0x0f UUID" and reboot';
  }
  if (!node.isRunning) return 'is not in the stage "running"; wait until it has booted';
  if (node.isOutsideEtcd) {
    return 'is no member of etcd; wait until it has joined, or in a new cluster run "talosctl bootstrap"';
  }
  if (node.systemDisk === "") return "has no system disk; Talos must be installed on a disk";
  if (!hasUnfinishedChange(node)) return undefined;
  return "has a staged configuration or is in try mode; finish or undo that change";
}

/** The nodes that cluster discovery, etcd or Kubernetes know, but that were not read. */
async function findMissing(nodes: readonly ReadNode[]): Promise<string[]> {
  const has = (field: "nodeId" | "hostname" | "nodename") =>
    new Set(nodes.map((node) => node[field]));
  const [ids, hostnames, nodenames] = [has("nodeId"), has("hostname"), has("nodename")];
  const missing = (name: string, what: string) => `${name} is ${what}, but not in --nodes`;
  const members = nodes.flatMap(({ members }) => members).filter(({ nodeId }) => !ids.has(nodeId));
  const controlPlane = nodes.find(({ config, isRunning, isOutsideEtcd }) =>
    isRunning && !isOutsideEtcd &&
    configFacts(parseDocuments(config)).machineType === "controlplane"
  );
  if (members.length > 0 || controlPlane === undefined) {
    return members.map(({ hostname, addresses }) =>
      missing(`${hostname} (${addresses.join(", ")})`, "a member")
    );
  }
  const etcd = await readEtcdHostnames(controlPlane.session).catch((cause) => {
    throw new CodedError("unavailable", `Cannot list the etcd members on ${controlPlane.name}`, {
      cause,
    });
  });
  const registered = await listKubernetesNodes(controlPlane) ?? [];
  return [
    ...etcd.filter((name) => !hostnames.has(name)).map((name) => missing(name, "an etcd member")),
    ...registered.filter(({ name }) => !nodenames.has(name))
      .map(({ name, addresses }) =>
        missing(`${name} (${addresses.join(", ")})`, "a Kubernetes Node")
      ),
  ];
}

/**
 * Checks that the nodes are the whole cluster, and that each can be adopted.
 *
 * @throws CodedError that lists all problems.
 */
export async function checkNodes({ nodes, failures }: FoundNodes): Promise<void> {
  if (failures.length > 0) throw unreachable(failures);
  const missing = await findMissing(nodes);
  const problems = nodes.flatMap((node) => {
    const problem = problemOf(node);
    return problem === undefined ? [] : [`${node.name} ${problem}`];
  });
  const all = [...new Set([...missing, ...problems])].map(oneLine);
  if (all.length === 0) return;
  throw new CodedError("failedPrecondition", `Cannot adopt the cluster:${listed(all)}`);
}

/**
 * Applies a configuration in the mode that never reboots.
 *
 * @throws CodedError if the node refuses it, for example because it would need a reboot.
 */
export async function applyWithoutReboot(
  { name, session }: ReadNode,
  config: string,
  { dryRun = false } = {},
): Promise<void> {
  const [data, options] = [new TextEncoder().encode(config), { timeoutMs: 30_000 }];
  try {
    // A node refuses a request while it handles another one. A dry run is safe to repeat.
    await retry(
      {
        on: ["failedPrecondition"],
        attempts: dryRun ? 5 : 1,
        backoff: { initialMs: 200, maximumMs: 2_000 },
      },
      async () => {
        if (dryRun) await sendDryRun(session.machine, data, options);
        else await session.machine.applyConfiguration({ data, mode: Mode.NO_REBOOT }, options);
      },
    );
  } catch (error) {
    // The diff in Talos's message can contain secrets.
    const reason = oneLine(formatError(error).replace(/\s*\bdiff:[^]*/i, "")).trim();
    throw new CodedError(
      codeOf(error) ?? "unknown",
      `Cannot configure ${name} without a reboot: ${reason}`,
    );
  }
}

/** Replaces the configuration of a node, unless it or the node at its address has changed. */
export async function reconfigure(node: ReadNode, config: string): Promise<void> {
  const now = await readNodeFacts(node.session);
  if (now.uuid !== node.uuid || now.config !== node.config || hasUnfinishedChange(now)) {
    throw new CodedError(
      "failedPrecondition",
      `The configuration of ${node.name} was changed in the meantime; stop the tool that changes it`,
    );
  }
  if (config !== now.config) await applyWithoutReboot(node, config);
}
