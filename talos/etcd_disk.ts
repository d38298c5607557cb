// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos calls for etcd backup and restore: take a snapshot, copy the database, wipe it, and
 * recover from a snapshot.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { systemClock } from "../lib/base/clock.ts";
import { CodedError, codeOf } from "../lib/base/errors.ts";
import { withStallTimeout } from "../lib/base/stall.ts";
import type { Data } from "../proto/gen/talos/common_pb.ts";
import { EtcdMembershipPhase as Phase } from "../proto/gen/talos/resource/enums_pb.ts";
import type { MembershipStatusSpec } from "../proto/gen/talos/resource/etcd_pb.ts";
import type { TalosApi } from "./api.ts";
import type { ClearedTarget, TalosTarget } from "./target.ts";
import type { OpenDedicatedSession } from "./dedicated_session.ts";
import { readMembershipStatus } from "./etcd_membership_status.ts";
import { readAlarms } from "./etcd_upkeep.ts";
import { clusterVolumes } from "./volumes.ts";

/** The status of a running etcd member. */
export interface RunningMember {
  readonly id: bigint;
  /** The member ID of the leader, or 0 without quorum. */
  readonly leader: bigint;
  readonly raftIndex: bigint;
  readonly isLearner: boolean;
  /** An alarm names this member, and is not about its size. */
  readonly mayBeCorrupt: boolean;
  readonly version: string;
  /** All members; empty where there is no quorum. */
  readonly members: readonly bigint[];
}

/** The state of etcd on a control plane. */
export interface EtcdObservation {
  /**
   * `empty`: etcd waits for bootstrap or to join. `starting`: its data may not be mounted yet.
   * `stopped`: etcd has no data and does not start before the next boot.
   */
  readonly state: "data" | "empty" | "starting" | "stopped";
  readonly member?: RunningMember | undefined;
  /** The version of Talos that the machine runs, such as `v1.15.0`. */
  readonly talosVersion?: string | undefined;
  /** The machine reports an EtcdMembershipStatus. */
  readonly hasMembershipStatus?: boolean;
}

type Call<T, Target = TalosTarget> = (target: Target, signal: AbortSignal) => T;

/** The Talos calls that read, restore and wipe etcd data. */
export interface EtcdDiskApi {
  inspect(
    target: TalosTarget,
    signal: AbortSignal,
    connectTimeoutMs?: number,
  ): Promise<EtcdObservation>;
  /** Streams a snapshot from a running member. */
  readonly snapshot: Call<AsyncIterable<Uint8Array>>;
  /** Streams the database file of a member that is not writing, in the format of a snapshot. */
  readonly copy: Call<AsyncIterable<Uint8Array>>;
  /** Bootstraps etcd from a snapshot. Never overwrites data, and aborts if the stream throws. */
  recover(
    target: TalosTarget,
    snapshot: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<void>;
  /** Removes the machine's member and deletes its data. Needs a quorum. */
  readonly leave: Call<Promise<void>, ClearedTarget>;
  /** Wipes the volume that etcd is on and reboots; the configuration stays. */
  readonly wipe: Call<Promise<void>, ClearedTarget>;
  readonly restartKubelet: Call<Promise<void>>;
}

const DATABASE = "/var/lib/etcd/member/snap/db";
const timeoutMs = 15_000;
/** How long to wait for an accepted reset or bootstrap to start, before it is requested again. */
const START_TIMEOUT_MS = 60_000;
const POLL_MS = 200;

/** Creates the calls. */
export function createEtcdDiskApi(
  visit: OpenDedicatedSession,
  talos: Pick<TalosApi, "hasEtcdData" | "etcdLeave">,
): EtcdDiskApi {
  return {
    inspect: async (target, signal, connectTimeoutMs) => {
      using session = await visit(target, signal, connectTimeoutMs);
      const deadline = { signal, timeoutMs };
      const [version, services, membership] = await Promise.all([
        session.machine.version({}, deadline),
        session.machine.serviceList({}, deadline),
        readMembershipStatus(session.state, deadline),
      ]);
      const known = {
        talosVersion: version.messages[0]?.version?.tag,
        hasMembershipStatus: membership !== undefined,
      };
      if (!await talos.hasEtcdData(target, { signal })) {
        const service = services.messages[0]?.services.find(({ id }) => id === "etcd")?.state;
        return { ...known, state: stateWithoutData(membership, service) };
      }
      return {
        ...known,
        state: "data",
        member: await readMemberStatus(session, signal).catch(() => undefined),
      };
    },
    snapshot: (target, signal) => download(visit, target, signal, readSnapshot),
    copy: (target, signal) =>
      unpack(
        download(visit, target, signal, ({ machine }, signal) =>
          machine.copy({ rootPath: DATABASE }, { signal })),
      ),
    recover: async (target, snapshot, signal) => {
      using session = await visit(target, signal);
      await upload(session, snapshot, signal);
      await session.machine.bootstrap({ recoverEtcd: true }, { signal, timeoutMs });
      if (await waitUntilStarted(() => talos.hasEtcdData(target, { signal }), signal)) return;
      // Talos accepts the request before it reads the snapshot.
      const { error = "" } = await readMembershipStatus(session.state, { signal, timeoutMs }) ?? {};
      if (error === "") return;
      throw new CodedError("unavailable", `etcd has not started from the snapshot yet: ${error}`);
    },
    leave: (target, signal) => talos.etcdLeave(target, { signal }),
    wipe: async (target, signal) => {
      using session = await visit(target, signal);
      const volumes = await clusterVolumes(session.state, { signal, timeoutMs });
      const systemPartitionsToWipe = [{
        label: volumes.includes("ETCD") ? "ETCD" : "EPHEMERAL",
        wipe: true,
      }];
      await session.machine.reset({ reboot: true, systemPartitionsToWipe }, { signal, timeoutMs });
      const isDown = () =>
        session.machine.version({}, { signal, timeoutMs: 2_000 }).then(() => false, () => true);
      await waitUntilStarted(isDown, signal);
    },
    restartKubelet: async (target, signal) => {
      const session = await visit(target, signal);
      await session.machine.serviceRestart({ id: "kubelet" }, {
        signal,
        timeoutMs: START_TIMEOUT_MS,
      })
        .finally(session[Symbol.dispose]);
    },
  };
}

type Session = Awaited<ReturnType<OpenDedicatedSession>>;

/**
 * Talos 1.15 has no etcd service while it waits, and has one in `Preparing` once it has decided to
 * start etcd. So the service counts only where there is no membership status.
 */
function stateWithoutData(
  membership: MembershipStatusSpec | undefined,
  service: string | undefined,
): EtcdObservation["state"] {
  if (membership === undefined) {
    if (service === "Finished") return "stopped";
    return service === "Preparing" ? "empty" : "starting";
  }
  const { phase, memberId } = membership;
  if (phase === Phase.MEMBERSHIP_PHASE_LEFT) return "stopped";
  // With a member ID, Talos is still removing an interrupted learner, and refuses a bootstrap.
  return phase === Phase.MEMBERSHIP_PHASE_JOINING && memberId === "" ? "empty" : "starting";
}

async function readMemberStatus(
  { machine }: Session,
  signal: AbortSignal,
): Promise<RunningMember | undefined> {
  const status = (await machine.etcdStatus({}, { signal, timeoutMs })).messages[0]?.memberStatus;
  if (status === undefined) return undefined;
  const { memberId: id, leader, raftAppliedIndex: raftIndex, isLearner, protocolVersion: version } =
    status;
  // A learner does not serve member lists.
  const listed = leader === 0n || isLearner
    ? undefined
    : await machine.etcdMemberList({ queryLocal: true }, { signal, timeoutMs });
  const alarms = await readAlarms(machine, status, { signal, timeoutMs });
  const members = listed?.messages[0]?.members.map(({ id }) => id) ?? [];
  return {
    id,
    leader,
    raftIndex,
    isLearner,
    version,
    members,
    mayBeCorrupt: alarms?.some(({ memberId, type }) => memberId === id && type !== "NOSPACE") ??
      status.errors.length > 0,
  };
}

/** A machine compresses its replies if the request is compressed. */
async function* readSnapshot({ machine }: Session, signal: AbortSignal): AsyncGenerator<Data> {
  let hasBegun = false;
  try {
    for await (const data of machine.etcdSnapshot({}, { signal, compress: true })) {
      hasBegun = true;
      yield data;
    }
  } catch (error) {
    // This is the answer of a gRPC server without gzip.
    if (hasBegun || codeOf(error) !== "unimplemented") throw error;
    yield* machine.etcdSnapshot({}, { signal });
  }
}

async function* download(
  visit: OpenDedicatedSession,
  target: TalosTarget,
  signal: AbortSignal,
  call: (session: Session, signal: AbortSignal) => AsyncIterable<Data>,
): AsyncGenerator<Uint8Array<ArrayBuffer>> {
  const session = await visit(target, signal);
  try {
    const messages = withStallTimeout("The machine", signal, (signal) => call(session, signal));
    for await (const { bytes, metadata } of messages) {
      if (metadata?.error) throw new CodedError("unavailable", metadata.error);
      // The memory of a gRPC reply is never reused.
      yield bytes as Uint8Array<ArrayBuffer>;
    }
  } finally {
    session[Symbol.dispose]();
  }
}

/** Unpacks the database and appends its checksum, so that a restore can verify it as a snapshot. */
async function* unpack(packed: AsyncIterable<Uint8Array<ArrayBuffer>>): AsyncGenerator<Uint8Array> {
  const { createTarDecoder } = await import("modern-tar");
  const hash = createHash("sha256");
  const entries = ReadableStream.from(packed).pipeThrough(new DecompressionStream("gzip"))
    .pipeThrough(createTarDecoder({ strict: true }));
  for await (const { body } of entries) {
    for await (const chunk of body) {
      hash.update(chunk);
      yield chunk;
    }
  }
  yield hash.digest();
}

async function upload(
  { machine }: Session,
  snapshot: AsyncIterable<Uint8Array>,
  signal: AbortSignal,
): Promise<void> {
  // Keep the stream's error, because the gRPC call reports only a cancellation.
  let damage: unknown;
  const pieces = async function* () {
    try {
      for await (const bytes of snapshot) yield { bytes };
    } catch (error) {
      throw damage = error;
    }
  };
  await machine.etcdRecover(pieces(), { signal }).catch((error) => Promise.reject(damage ?? error));
}

async function waitUntilStarted(
  hasBegun: () => Promise<boolean>,
  signal: AbortSignal,
): Promise<boolean> {
  const endMs = performance.now() + START_TIMEOUT_MS;
  while (!await hasBegun()) {
    if (performance.now() >= endMs) return false;
    await systemClock.sleep(POLL_MS, signal);
  }
  return true;
}
