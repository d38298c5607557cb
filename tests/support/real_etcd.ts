// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives each of three emulated control planes a real etcd member and a real API server that uses
 * only that member, as on Talos. The lab itself runs one of each for a whole cluster.
 *
 * The processes keep running while a machine reboots.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { startChild } from "../../lib/base/child.ts";
import { reservePort } from "../../lib/base/port.ts";
import { pipeBoth } from "../../lib/rpc/stream/pipe.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import type { Alarm, DatabaseBackend } from "../../lab/etcd/databases.ts";
import type { RealCluster } from "../../lab/kubernetes/real/cluster.ts";
import { type ControlPlane, startControlPlane } from "../../lab/kubernetes/real/control_plane.ts";
import type { KubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { type ClusterWorld, createWorld, type World } from "../../lab/world.ts";
import { DEADLINE_MS } from "./emulated_cluster.ts";
import { within } from "./server_process.ts";

/** The fields of etcd's JSON replies that the tests read. Numbers are strings. */
interface Reply {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
  readonly dbSize?: string;
  readonly dbSizeInUse?: string;
  readonly alarms?: readonly { readonly memberID: string; readonly alarm: Alarm["type"] }[];
  readonly error?: string;
}

/** A member, and the emulated machine that it belongs to. */
export interface RealMember {
  readonly endpoint: string;
  readonly peer: string;
  /** The IDs of the member in the real and in the emulated etcd. */
  realId?: string;
  labId?: bigint;
  machineId?: string;
  stop?: () => Promise<void>;
  plane?: Promise<ControlPlane>;
  /** Calls etcd's JSON API, such as `kv/put`. */
  call(path: string, request?: object): Promise<Reply>;
}

/** Starts the members, and returns a world whose cluster uses them. */
export async function startRealEtcd(
  cleanup: AsyncDisposableStack,
  programs: KubernetesPrograms,
  quotaBytes: number,
): Promise<{ world: World; members: readonly RealMember[]; directory: string }> {
  const directory = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(directory, { recursive: true }));
  const members = await Array.fromAsync({ length: 3 }, createMember);
  const start = async (member: RealMember): Promise<void> => {
    const [index, { endpoint, peer }] = [members.indexOf(member), member];
    member.stop = startChild(programs.etcd, [
      ...[`--name=m${index}`, `--data-dir=${directory}/etcd-${index}`],
      ...[`--listen-client-urls=${endpoint}`, `--advertise-client-urls=${endpoint}`],
      ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`],
      `--initial-cluster=${members.map(({ peer }, index) => `m${index}=${peer}`)}`,
      `--quota-backend-bytes=${quotaBytes}`,
      // With the default of a second, a busy host causes elections, which fail requests.
      ...["--heartbeat-interval=1000", "--election-timeout=20000"],
    ], { endsBy: "KILL" }).close;
    await within(DEADLINE_MS, "etcd has a leader", async () => {
      const status = await member.call("maintenance/status").catch(() => undefined);
      if (status?.leader !== undefined) member.realId = status.header.member_id;
      return status?.leader !== undefined;
    });
  };
  const stopped = new AbortController();
  cleanup.defer(async () => {
    stopped.abort();
    for (const { plane } of members) await plane?.then(({ close }) => close(), () => {});
    for (const { stop } of members) await stop?.();
  });
  await Promise.all(members.map(start));
  const world = createWorld();
  const realDatabases = backendOf(members);
  const joinOf = ({ nodes }: ClusterWorld): RealCluster["join"] => async (machine) => {
    const member = members.find(({ machineId }) => machineId === machine.id);
    ok(member);
    const index = members.indexOf(member);
    const { port } = await (member.plane ??= startControlPlane(
      { programs, directory: `${directory}/plane-${index}` },
      { ...machine, signal: stopped.signal },
      nodes,
      undefined,
      { endpoint: member.endpoint, isApiOnly: index > 0 },
    ));
    return {
      serve: (stream) =>
        dialTcp({ hostname: "127.0.0.1", port })
          .then((server) => pipeBoth(stream, server, machine.signal), () => stream.close()),
      [Symbol.asyncDispose]: () => Promise.resolve(),
    };
  };
  const cluster = (id: string): ClusterWorld => {
    const made = world.cluster(id);
    const real = made.real ?? { nodes: undefined, join: joinOf(made) };
    return Object.assign(made, { real, realDatabases });
  };
  return { world: { ...world, cluster }, members, directory };
}

async function createMember(): Promise<RealMember> {
  const url = async (): Promise<string> => `http://127.0.0.1:${await reservePort()}`;
  const [endpoint, peer] = [await url(), await url()];
  const call: RealMember["call"] = async (path, request = {}) => {
    const response = await fetch(`${endpoint}/v3/${path}`, {
      method: "POST",
      body: JSON.stringify(request),
    });
    const reply: Reply = await response.json();
    if (!response.ok) throw new Error(reply.error);
    return reply;
  };
  return { endpoint, peer, call };
}

/** Makes the calls that Talos makes, and translates the members' IDs. */
function backendOf(members: readonly RealMember[]): DatabaseBackend {
  const own = (id: bigint): RealMember => {
    const member = members.find(({ labId }) => labId === id);
    ok(member);
    return member;
  };
  const labIdOf = (id?: string): bigint => members.find(({ realId }) => realId === id)?.labId ?? 0n;
  const alarmOf = (memberID: string, alarm: string): Alarm => ({
    memberId: labIdOf(memberID),
    type: alarm === "NOSPACE" ? alarm : "CORRUPT",
  });
  return {
    start: (labId, machineId) => {
      const member = members.find((each) => (each.machineId ?? machineId) === machineId);
      ok(member, "there are only three members");
      Object.assign(member, { labId, machineId });
      return Promise.resolve();
    },
    status: async (id) => {
      const status: Reply & { errors?: string[] } = await own(id).call("maintenance/status");
      const alarms = (status.errors ?? []).join().matchAll(/memberID:(\d+) alarm:(\w+)/g);
      return {
        sizeBytes: Number(status.dbSize),
        inUseBytes: Number(status.dbSizeInUse),
        alarms: [...alarms].map(([, member = "", type = ""]) => alarmOf(member, type)),
        // The emulated etcd does not know a member before its machine has joined.
        leader: status.leader === undefined ? 0n : labIdOf(status.leader) || id,
      };
    },
    dial: (id) => dialTcp({ hostname: "127.0.0.1", port: Number(new URL(own(id).endpoint).port) }),
    defragment: async (id) => void await own(id).call("maintenance/defragment"),
    disarm: async (id) => {
      const { alarms = [] } = await own(id).call("maintenance/alarm", { action: "GET" });
      for (const alarm of alarms) {
        await own(id).call("maintenance/alarm", { action: "DEACTIVATE", ...alarm });
      }
      return alarms.map(({ memberID, alarm }) => alarmOf(memberID, alarm));
    },
  };
}
