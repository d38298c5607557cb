// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The connections that carry users' Talos API calls to machines.
 *
 * They are separate from the controllers' sessions, so a slow client cannot block a rollout. Their
 * certificate has only the impersonator role, so the machine authorizes each call by the role that
 * the proxy names.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { sh } from "../../../lib/base/shell.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { type Channel, createChannel } from "../../../lib/rpc/channel.ts";
import { bundleOfSecrets, trustedCaPem } from "../../../talos/config/secrets/bundle.ts";
import { issueTalosClientCertificate } from "../../../talos/config/secrets/certificates.ts";
import { dialMachine, type TunnelDialer } from "../../../talos/dial.ts";
import { VERSION_CALL } from "../../../talos/session.ts";
import { TALOS_API_PORT, type TalosCredentials } from "../../../talos/target.ts";
import { clusterOfMachine, type Node } from "./nodes.ts";

/** Opens connections when they are needed. */
export interface MachineConnections {
  /** Runs `work` on the machine's connection. Throws `unavailable` if it is disconnected. */
  use(node: Node, work: (channel: Channel) => Promise<void>): Promise<void>;
  close(): void;
}

interface Entry {
  /** The address, boot and cluster that the connection was opened for. */
  readonly key: string;
  readonly channel: Channel;
  users: number;
  usedMs: number;
}

const IDLE_MS = 60_000;
/** Calls end within this time after their machine reboots, disconnects or changes its cluster. */
const SWEEP_MS = 500;
/**
 * A certificate is renewed hourly, and is valid for a day before and after issuance to allow for
 * clock skew.
 */
const RENEW_MS = 3_600_000;
const LEEWAY_MS = 24 * 3_600_000;

/** Creates the table of connections. */
export function createMachineConnections(state: StateView, net: TunnelDialer): MachineConnections {
  const entries = new Map<string, Entry>();
  const credentialsOf = createImpersonators(state);
  let isClosed = false;
  let timer: ReturnType<typeof setInterval> | undefined;
  const drop = (machineId: string): void => {
    entries.get(machineId)?.channel.close();
    entries.delete(machineId);
    if (entries.size === 0) clearInterval(timer);
  };
  const sweep = (): void => {
    for (const [id, { key, users, usedMs }] of entries) {
      const isIdle = users === 0 && performance.now() - usedMs > IDLE_MS;
      if (isIdle || key !== findEndpoint(state, id)?.key) drop(id);
    }
  };
  const open = (node: Node): Entry => {
    if (isClosed) throw new CodedError("unavailable", "the server is shutting down");
    const { machineId, cluster } = node;
    const place = findEndpoint(state, machineId);
    if (place === undefined) throw notConnected(state, node);
    const { key, address, boot } = place;
    const present = entries.get(machineId);
    if (present?.key === key) return present;
    drop(machineId);
    const channel = createChannel({
      dial: async (signal) => {
        const credentials = await credentialsOf(cluster);
        const target = { machineId, address, boot, ...(credentials && { credentials }) };
        return (await dialMachine(target, net, signal)).stream;
      },
      authority: `[${address}]:${TALOS_API_PORT}`,
      // Each stream may buffer this much for a stalled reader, plus the same amount in flight.
      limits: { streamWindowBytes: 256 * 1024 },
      // Fail fast: a user is waiting, and can retry.
      dialTimeoutMs: 10_000,
      backoff: { initialMs: 100, maximumMs: 500 },
      keepaliveMs: 10_000,
      probe: VERSION_CALL,
    });
    if (entries.size === 0) timer = setInterval(sweep, SWEEP_MS);
    const entry = { key, channel, users: 0, usedMs: 0 };
    entries.set(machineId, entry);
    return entry;
  };
  return {
    use: async (node, work) => {
      const entry = open(node);
      entry.users++;
      try {
        await work(entry.channel);
      } catch (error) {
        if (entry.channel.state !== "closed") throw error;
        throw new CodedError(
          "unavailable",
          "the machine has restarted, disconnected or changed its cluster during this Talos API call",
        );
      } finally {
        entry.users--;
        entry.usedMs = performance.now();
      }
    },
    close: () => {
      isClosed = true;
      [...entries.keys()].forEach(drop);
    },
  };
}

/** The address, boot and connection key of a connected machine. */
function findEndpoint(
  state: StateView,
  machineId: string,
): { address: string; boot: string; key: string } | undefined {
  const machine = peekResource(state, Machine, machineId);
  const boot = peekResource(state, Link, machineId)?.spec.nodePublicKey;
  if (machine?.spec.connected !== true || boot === undefined) return undefined;
  const address = machine.spec.managementAddress;
  return { address, boot, key: `${address} ${boot} ${clusterOfMachine(state, machineId) ?? ""}` };
}

function notConnected(state: StateView, { machineId, name }: Node): CodedError {
  const changed = peekResource(state, Machine, machineId)?.metadata.updated;
  const since = changed === undefined
    ? ""
    : ` since ${new Date(Number(changed.seconds) * 1000).toISOString()}`;
  return new CodedError(
    "unavailable",
    `it is not connected${since}; "${sh`batuta ctl machine logs ${name}`}" shows its last log lines`,
  );
}

/** Issues the certificates of clusters; they live in memory only. */
function createImpersonators(
  state: StateView,
): (cluster: string | undefined) => Promise<TalosCredentials> | undefined {
  // Keyed by the CA, because a new cluster may reuse a name.
  const issued = new Map<string, Promise<TalosCredentials>>();
  let clearedMs = 0;
  return (cluster) => {
    const secret = cluster === undefined ? undefined : peekResource(state, ClusterSecret, cluster);
    if (secret === undefined) return undefined;
    const nowMs = Date.now();
    if (Math.abs(nowMs - clearedMs) > RENEW_MS) {
      issued.clear();
      clearedMs = nowMs;
    }
    const bundle = bundleOfSecrets(secret.spec);
    const ca = trustedCaPem(bundle, "os");
    const credentials = issued.get(ca) ?? issueTalosClientCertificate(bundle.certs.os, {
      roles: ["os:impersonator"],
      nowMs: nowMs - LEEWAY_MS,
      lifetimeMs: 2 * LEEWAY_MS,
    }).then(({ crt, key }) => ({ ca, crt, key: new Secret(key) }));
    issued.set(ca, credentials);
    return credentials;
  };
}
